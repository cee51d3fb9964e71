package relations_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// object is a filter, or the operators of one of its columns.
type object = map[string]any

// filterValues are the values of the columns that filters may test, as they are in JSON.
var filterValues = map[string][]any{
	"state":       {"open", "started", "done"},
	"priority":    {1, 2, 3, 4},
	"assignee_id": {1, 2, 3, 4},
	"due":         {"2027-01-01", "2027-01-02", "2027-01-03"},
	"title":       {"alpha", "alphabet", "beta", "a%a", "it's"},
	"urgent":      {true, false},
	"id":          {1, 2, 3, 4, 5},
	"name":        {"bug", "debt", "ann"},
	"minutes":     {1, 2, 3},
}

var issueFilterColumns = []string{"state", "priority", "assignee_id", "due", "title", "urgent"}

// relatedOracles has, for each include, its listed columns and the SQL for the rows of issue i
// that user $me sees.
var relatedOracles = []struct {
	name    string
	columns []string
	from    string
}{
	{"labels", []string{"id", "name"}, "label r WHERE r.id IN (SELECT label_id FROM issue_label WHERE issue_id = i.id) AND (r.owner_id IS NULL OR r.owner_id = $me)"},
	{"notes", []string{"minutes"}, "comment r WHERE r.issue_id = i.id AND r.minutes < 3"},
	{"assignee", []string{"name"}, "person r WHERE r.id = i.assignee_id AND r.id IN (" + sharingAProject + ")"},
}

const sharingAProject = "SELECT person_id FROM member WHERE project_id IN (SELECT project_id FROM member WHERE person_id = $me)"

// sortOracles has the SQL of each name that can be sorted by.
var sortOracles = map[string]string{
	"priority": "i.priority", "due": "i.due", "title": "i.title", "urgent": "i.urgent", "id": "i.id",
	"comments":      "(SELECT count(*) FROM comment WHERE issue_id = i.id)",
	"assignee.name": "(SELECT name FROM " + relatedOracles[2].from + ")",
}

// filterMaker makes a random filter within the bounds, together with the SQL that it means.
type filterMaker struct {
	*rand.Rand
	tests, related int // how many it may still use
}

func sqlLiteral(v any) string {
	if text, ok := v.(string); ok {
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	}
	return fmt.Sprint(v)
}

// filter returns a filter over the columns of the row that has an alias.
func (m *filterMaker) filter(alias string, columns []string, level int) (object, string) {
	filter, conditions := object{}, []string{}
	for range pick(m.Rand, 0, 1, 1, 1, 2, 2) {
		name, value, sql := m.member(alias, columns, level)
		if _, taken := filter[name]; !taken && name != "" {
			filter[name] = value
			conditions = append(conditions, sql)
		}
	}
	return filter, joinTests(conditions, "AND")
}

// noTest is the SQL of a filter that tests nothing.
const noTest = "TRUE"

// joinTests joins those of some conditions that test something.
func joinTests(conditions []string, operator string) string {
	conditions = slices.DeleteFunc(conditions, func(sql string) bool { return sql == noTest })
	if len(conditions) == 0 {
		return noTest
	}
	return "(" + strings.Join(conditions, " "+operator+" ") + ")"
}

func (m *filterMaker) member(alias string, columns []string, level int) (name string, value any, sql string) {
	switch kind := m.IntN(8); {
	case kind < 2 && level < 3:
		name = pick(m.Rand, "or", "or", "and")
		filters, conditions := []object{}, []string{}
		for range pick(m.Rand, 0, 2, 2, 2, 3) {
			filter, sql := m.filter(alias, columns, level+1)
			filters = append(filters, filter)
			conditions = append(conditions, sql)
		}
		if name == "or" && len(filters) == 0 {
			return name, filters, "FALSE"
		}
		return name, filters, joinTests(conditions, name)
	case kind < 4 && level < 3 && alias == "i" && m.related > 0:
		m.related--
		include, quantifier := pick(m.Rand, relatedOracles...), pick(m.Rand, "some", "some", "none")
		filter, sql := m.filter("r", include.columns, level+1)
		sql = "EXISTS (SELECT 1 FROM " + include.from + " AND " + sql + ")"
		if quantifier == "none" {
			sql = "NOT " + sql
		}
		return include.name, object{quantifier: filter}, sql
	case m.tests == 0:
		return "", nil, ""
	}
	m.tests--
	name = pick(m.Rand, columns...)
	value, sql = m.test(alias+"."+name, filterValues[name], name == "title" || name == "name")
	return name, value, sql
}

func (m *filterMaker) test(column string, values []any, isText bool) (any, string) {
	value := pick(m.Rand, values...)
	switch operator := pick(m.Rand, "", "", "null", "not", "not null", "in", "notIn", "range", "contains"); {
	case operator == "null":
		return nil, column + " IS NULL"
	case operator == "not null":
		return object{"not": nil}, column + " IS NOT NULL"
	case operator == "not":
		return object{"not": value}, column + " <> " + sqlLiteral(value)
	case operator == "in", operator == "notIn":
		list, equalities := []any{}, []string{"FALSE"}
		for range pick(m.Rand, 0, 1, 2, 2, 3) {
			list = append(list, pick(m.Rand, values...))
			equalities = append(equalities, column+" = "+sqlLiteral(list[len(list)-1]))
		}
		not := map[string]string{"notIn": "NOT "}[operator]
		return object{operator: list}, not + "(" + strings.Join(equalities, " OR ") + ")"
	case operator == "range":
		operator = pick(m.Rand, "lt", "lte", "gt", "gte")
		symbol := map[string]string{"lt": " < ", "lte": " <= ", "gt": " > ", "gte": " >= "}[operator]
		return object{operator: value}, column + symbol + sqlLiteral(value)
	case operator == "contains" && isText:
		part := pick(m.Rand, "A", "bet", "%", "'", "")
		if part == "" {
			return object{"contains": part}, column + " IS NOT NULL"
		}
		return object{"contains": part}, fmt.Sprintf("replace(lower(%s), lower(%s), '') <> lower(%[1]s)", column, sqlLiteral(part))
	}
	return value, column + " = " + sqlLiteral(value)
}

// randomSort returns up to three names, each with a - before it if it descends.
func randomSort(r *rand.Rand) (sort []string) {
	names := []string{"priority", "priority", "due", "due", "title", "urgent", "id", "comments", "assignee.name"}
	for range pick(r, 0, 1, 1, 2, 3) {
		name := pick(r, names...)
		if !slices.Contains(sort, name) && !slices.Contains(sort, "-"+name) {
			sort = append(sort, pick(r, "", "-")+name)
		}
	}
	return sort
}

// randomIssueWrite changes a row of any table that filters read.
func randomIssueWrite(r *rand.Rand) string {
	issue, person, label := 1+r.IntN(60), 1+r.IntN(4), 1+r.IntN(5)
	column := pick(r, issueFilterColumns...)
	value := pick(r, sqlLiteral(pick(r, filterValues[column]...)), sqlLiteral(pick(r, filterValues[column]...)), "NULL")
	edit := fmt.Sprintf("UPDATE issue SET %s = %s WHERE id = %d", column, value, issue)
	return pick(r, edit, edit, edit,
		fmt.Sprintf("UPDATE issue SET project_id = 3 - project_id WHERE id = %d", issue),
		fmt.Sprintf("INSERT INTO issue (id, project_id, %s) VALUES (%d, 1, %s) ON CONFLICT DO NOTHING", column, issue, value),
		fmt.Sprintf("DELETE FROM comment WHERE issue_id = %d; DELETE FROM issue_label WHERE issue_id = %[1]d; DELETE FROM issue WHERE id = %[1]d", issue),
		fmt.Sprintf("INSERT INTO issue_label SELECT id, %d FROM issue WHERE id = %d ON CONFLICT DO NOTHING", label, issue),
		fmt.Sprintf("DELETE FROM issue_label WHERE issue_id = %d", issue),
		fmt.Sprintf("UPDATE label SET owner_id = %s WHERE id = %d", pick(r, "NULL", fmt.Sprint(person)), label),
		fmt.Sprintf("UPDATE label SET name = %s WHERE id = %d", sqlLiteral(pick(r, filterValues["name"]...)), label),
		fmt.Sprintf("UPDATE person SET name = %s WHERE id = %d", sqlLiteral(pick(r, filterValues["name"]...)), person),
		fmt.Sprintf("INSERT INTO comment SELECT %d, id, %d FROM issue WHERE id = %d ON CONFLICT DO NOTHING", 100+r.IntN(1000), 1+r.IntN(3), issue),
		fmt.Sprintf("DELETE FROM comment WHERE issue_id = %d", issue),
		fmt.Sprintf("DELETE FROM member WHERE person_id = %d AND project_id = %d", person, 1+r.IntN(2)),
		fmt.Sprintf("INSERT INTO member VALUES (%d, 1), (%[1]d, 2) ON CONFLICT DO NOTHING", person),
	)
}
