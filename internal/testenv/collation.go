package testenv

// CreateNoCase creates PostgreSQL's nondeterministic collation nocase. A build without ICU, which
// the version matrix has, supports no such collation and gets an exact one of that name.
const CreateNoCase = `DO $$ BEGIN
	CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
	EXCEPTION WHEN feature_not_supported THEN CREATE COLLATION nocase FROM "C";
END $$;`
