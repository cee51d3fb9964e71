package rowsecurity_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// The made-up actor with whom policies are tried is a stranger.
func TestHelperThatRaisesForStrangersServesMembersWhateverItsCode(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"insufficient_privilege", "undefined_object", "feature_not_supported"} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, teams+`CREATE FUNCTION my_team() RETURNS int STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
				DECLARE mine int; BEGIN
					SELECT team INTO mine FROM members WHERE who = auth.uid();
					IF mine IS NULL THEN RAISE 'no team' USING ERRCODE = '`+code+`'; END IF;
					RETURN mine;
				END $$;
				CREATE POLICY p ON docs USING (team = my_team()) WITH CHECK (team = my_team() AND id > 0)`)
			s := d.serve(docs(
				asRole("statement", "SELECT id FROM docs ORDER BY id"),
				over("docs", query.Definition{Name: "writable", Where: "id IN WRITABLE docs"})))
			if p := s.plan("docs"); p.Plan != "evaluated" || len(p.Findings) > 0 {
				t.Errorf("%+v, want evaluated without findings", p)
			}
			member, stranger, anonymous := s.user(1), s.user(9), s.user(0)
			for _, name := range []string{"docs", "statement", "writable"} {
				member.follow(name, nil).wantIDs("1")
				stranger.follow(name, nil).wantEmptied(wire.CodeTopicForbidden)
			}
			anonymous.follow("docs", nil).wantEmptied(wire.CodeTopicForbidden)
		})
	}
}
