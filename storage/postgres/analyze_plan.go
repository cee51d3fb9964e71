package postgres

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// planNode is a node in the output of EXPLAIN (FORMAT JSON).
type planNode struct {
	CTE      string `json:"CTE Name"`
	Relation string `json:"Relation Name"`
	Plans    []planNode
}

// explainScans plans a statement without running it.
func explainScans(ctx context.Context, conn *pgconn.PgConn, sql string) (*sqlinfo.Plan, error) {
	result := conn.ExecParams(ctx, "EXPLAIN (FORMAT JSON, COSTS false) "+sql, nil, nil, nil, nil).Read()
	if result.Err != nil {
		return nil, result.Err
	}
	var roots []struct{ Plan planNode }
	if err := json.Unmarshal(result.Rows[0][0], &roots); err != nil {
		return nil, err
	}
	plan := &sqlinfo.Plan{}
	for _, root := range roots {
		root.Plan.addScans(plan)
	}
	return plan, nil
}

func (n planNode) addScans(to *sqlinfo.Plan) {
	if n.CTE != "" {
		to.CTEs = append(to.CTEs, n.CTE)
	}
	if n.Relation != "" {
		to.ScansTables = true
	}
	for _, child := range n.Plans {
		child.addScans(to)
	}
}
