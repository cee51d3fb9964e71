package typegen

import "bytes"

// edition is the form in which a release has written the module. A file in an earlier one still
// compiles, so it is out of date only when the declarations or the tables have changed. Each
// edition also lacks what the later ones lack.
type edition int

const (
	present edition = iota
	// unannotated, of dc46299f, does not mark its definitions as pure.
	unannotated
	// wholeResponses, of bb17bb23, has no optional columns in responses, and no fingerprints.
	wholeResponses
	// looseInputs, of 084b307f, uses no types of the package, and has no streams or documents.
	looseInputs
	// withoutChannels, of e2545df, has no channels, and no cursor in the input of a page.
	withoutChannels
	// withoutRecords, of c5631c8, has no entities, temporary keys or results.
	withoutRecords
)

// export returns the start of a definition. Its annotation lets a bundler drop an unused one.
func (t *typeModel) export(id string) string {
	if t.edition >= unannotated {
		return "export const " + id + " ="
	}
	return "export const " + id + " = /* @__PURE__ */"
}

// describedBy reports whether a file is the model's module in some edition.
func (t *typeModel) describedBy(file []byte) (bool, error) {
	for e := present; e <= withoutRecords; e++ {
		module, err := t.inEdition(e)
		if err != nil {
			return false, err
		}
		// The earlier editions do not record --local.
		if bytes.Equal(file, module) || bytes.Equal(file, bytes.Replace(module, []byte(localLine), nil, 1)) {
			return true, nil
		}
		if !t.existedIn(e + 1) {
			break
		}
	}
	return false, nil
}

// existedIn reports whether the release of an edition had the options and the kinds of mutations
// that the model uses.
func (t *typeModel) existedIn(e edition) bool {
	if t.ORM {
		return false
	}
	if e == unannotated {
		return true
	}
	for _, m := range t.Mutations {
		if len(m.Input)+len(m.Webhooks) > 0 {
			return false
		}
		if e >= looseInputs && stepsOf(m, t.writes[m.Name]) != nil {
			return false
		}
	}
	return e < withoutRecords || !t.Local
}

func (t *typeModel) inEdition(e edition) ([]byte, error) {
	model := *t
	model.edition = e
	if e >= looseInputs {
		model.cfg.DurableStreams = nil
		model.cfg.Documents = nil
	}
	if e >= withoutChannels {
		model.cfg.Channels = nil
	}
	if e >= withoutRecords {
		model.entities = nil
	}
	return typescript(&model)
}

// inEditionOf returns the module in the edition that shares the most lines with a file, so that
// the two differ only where the declarations do.
func (t *typeModel) inEditionOf(file []byte) (closest []byte, err error) {
	lines := map[string]bool{}
	for line := range bytes.Lines(file) {
		lines[string(line)] = true
	}
	most := -1
	for e := present; e <= withoutRecords; e++ {
		module, err := t.inEdition(e)
		if err != nil {
			return nil, err
		}
		shared := 0
		for line := range bytes.Lines(module) {
			if len(line) > len("}\n") && lines[string(line)] {
				shared++
			}
		}
		if shared > most {
			closest, most = module, shared
		}
		if e >= looseInputs && !t.existedIn(e+1) {
			break
		}
	}
	return closest, nil
}
