package endpoints

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

func TestATicketOfAnotherFormatHasExpired(t *testing.T) {
	t.Parallel()
	sample := sampleTicket()
	for _, format := range []byte{ticketFormat - 1, ticketFormat + 1} {
		data := sample.encode()
		data[0] = format
		if got := decodeTicket(data); got.expires != 0 || got.watches != nil {
			t.Errorf("format %d is read as %+v", format, got)
		}
	}
}

func TestAllStatementsOfARequestShareOneBound(t *testing.T) {
	t.Parallel()
	sql := "SELECT * FROM tasks"
	for range 20 { // Each level doubles the work.
		sql = "SELECT * FROM (" + sql + " LIMIT 1) t WHERE team_id = 7"
	}
	d := newDraft(withTables().tables)
	d.steps = maxRequestSteps - 1000 // Earlier statements have used the rest.
	for i := range 50 {
		d.add(fmt.Sprint(sql, " LIMIT ", i), nil)
	}
	if d.steps > 2*maxRequestSteps || !slices.Contains(d.timed, tooMuchWorkFinding) {
		t.Errorf("after %d steps, the findings are %v", d.steps, d.timed)
	}
}

// The board has 15 tables of 12 columns, and is up to six joins deep.
func TestADeepBoardKeepsItsKeysAndColumns(t *testing.T) {
	t.Parallel()
	const tree = `board:workspace list:board card:list card_checklist:card card_checklist_item:card_checklist
		item_reminder:card_checklist_item reminder_recipient:item_reminder card_comments:card
		comment_reaction:card_comments card_attachment:card card_activity:card _card_labels:card
		_card_workspace_members:card label:board board_favorites:board`
	known := map[row.Name]*description{}
	var joins []string
	for edge := range strings.FieldsSeq(tree) {
		name, parent, _ := strings.Cut(edge, ":")
		table := &analysis.Table{Table: &row.Table{Name: row.Name{Schema: "public", Table: name}, Key: []int{0}}}
		columns := "id " + parent + "_id public_id title created_at updated_at created_by deleted_at deleted_by"
		for column := range strings.FieldsSeq(columns + strings.ReplaceAll(" #_a #_b #_c", "#", name)) {
			table.Columns = append(table.Columns, row.Column{Name: column, Type: row.Type{Kind: row.Int}})
			table.Profiles = append(table.Profiles, analysis.Profile{IsSearchable: true, Distinct: 1000})
		}
		known[row.Name{Table: name}] = &description{table: table, session: &session{}}
		joins = append(joins, fmt.Sprintf("LEFT JOIN %s ON %[1]s.%s_id = %[2]s.id", name, parent))
	}
	tables := newTables(feed.NewMemory(), nil, nil)
	tables.schema.Store(newSchema(row.PostgreSQL, known))
	d, s := newDraft(tables), newSealer(nil)
	d.add("SELECT board.title FROM board "+strings.Join(joins[1:], " ")+" WHERE board.public_id = 1", nil)
	sealed := d.seal(s, newClock().ticket(0), "")
	watches := s.open(sealed).watches
	hasAll := func(w watch) bool { return w.id.columns == analysis.AllColumns }
	if len(d.whole) > 0 || len(watches) != len(known) || slices.ContainsFunc(watches, hasAll) {
		t.Errorf("%d characters have the watches %+v, and the whole tables are %v", len(sealed), watches, d.whole)
	}
	t.Logf("%d characters", len(sealed))
}

// A dashboard counts the rows of many wide tables, and names none of their columns.
func TestCountsOfManyTablesKeepTheirSignals(t *testing.T) {
	t.Parallel()
	known := map[row.Name]*description{}
	for i := range 14 {
		table := &analysis.Table{Table: &row.Table{Name: row.Name{Schema: "public", Table: fmt.Sprint("table", i)}, Key: []int{0}}}
		for column := range 30 {
			table.Columns = append(table.Columns, row.Column{Name: fmt.Sprint("c", i, "_", column), Type: row.Type{Kind: row.Int}})
			table.Profiles = append(table.Profiles, analysis.Profile{})
		}
		known[row.Name{Table: table.Name.Table}] = &description{table: table, session: &session{}}
	}
	tables := newTables(feed.NewMemory(), nil, nil)
	tables.schema.Store(newSchema(row.PostgreSQL, known))
	d, s := newDraft(tables), newSealer(nil)
	for name := range known {
		d.add("SELECT count(*) FROM "+name.Table, nil)
	}
	if watches := s.open(d.seal(s, newClock().ticket(0), "")).watches; len(watches) != len(known) || d.timed != nil {
		t.Errorf("the ticket has %d watches, and the findings are %v", len(watches), d.timed)
	}
}
