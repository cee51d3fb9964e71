package syntax

import "slices"

// Function describes a function of conditions. The compiler and the checks of access ask this
// description, so that they agree about a new function.
type Function struct {
	Name string
	// Reserved means that no declared rule may have the name. Otherwise such a rule comes first. A
	// new function is never reserved, since a configuration may already use its name.
	Reserved bool
	// IsCondition means that a call is a whole test, and has no value that could be compared.
	IsCondition bool
	// Searches means that a client can find a value in few steps by varying an argument.
	Searches bool
	// TakesPattern means that the condition matches a column with an input that need not equal it.
	TakesPattern bool
	// ReachesAll means that the call hides no row for good: some input matches each column value.
	ReachesAll bool
	// EmptyMatchesAll means that an empty input finds every row, even one whose columns are NULL.
	EmptyMatchesAll bool
}

// Functions are all functions of conditions.
var Functions = []Function{
	{Name: "lower", Reserved: true, ReachesAll: true},
	{Name: "upper", Reserved: true},
	{Name: "coalesce", Reserved: true},
	{Name: "contains", Reserved: true, IsCondition: true, Searches: true, TakesPattern: true, ReachesAll: true},
	{Name: "search", IsCondition: true, Searches: true, TakesPattern: true, ReachesAll: true, EmptyMatchesAll: true},
	{Name: "to_tsvector", Reserved: true},
	{Name: "websearch_to_tsquery", Reserved: true, Searches: true},
	{Name: "plainto_tsquery", Reserved: true, Searches: true},
	{Name: "phraseto_tsquery", Reserved: true, Searches: true},
}

// FunctionNamed returns the function with a name in lower case, or the zero value.
func FunctionNamed(name string) Function {
	if i := slices.IndexFunc(Functions, func(f Function) bool { return f.Name == name }); i >= 0 {
		return Functions[i]
	}
	return Function{}
}

// Function returns the function that computes the operand, or the zero value.
func (o Operand) Function() Function {
	if o.Call == nil {
		return Function{}
	}
	return FunctionNamed(o.Call.Name)
}
