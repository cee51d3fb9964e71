package typegen

import "testing"

func TestCamelCase(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"created_at": "createdAt", "line_2": "line2", "a_b_c": "aBC", "größe_über": "größeÜber",
		"_id": "_id", "__row_id": "__rowId", "userId": "userId", "USER_ID": "USER_ID",
		"a__b": "a__b", "end_": "end_", "due-at": "due-at", "task_owner.first_name": "taskOwner.firstName",
	} {
		if got := camelCase(name); got != want {
			t.Errorf("camelCase(%q) = %q, want %q", name, got, want)
		}
	}
}
