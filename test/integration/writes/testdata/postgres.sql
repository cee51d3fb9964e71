CREATE FUNCTION count_items() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
  UPDATE tickets SET items = items + 1 WHERE id = NEW.ticket_id; RETURN NULL; END $$;
CREATE TRIGGER count_items AFTER INSERT ON items FOR EACH ROW EXECUTE FUNCTION count_items();

CREATE FUNCTION one_main() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
  UPDATE tags SET main = 0 WHERE id <> NEW.id; RETURN NULL; END $$;
CREATE TRIGGER one_main AFTER INSERT ON tags FOR EACH ROW WHEN (NEW.main = 1) EXECUTE FUNCTION one_main();

-- Only this keeps a member from becoming an owner.
CREATE FUNCTION two_owners() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
  IF (SELECT count(*) FROM members WHERE org_id = NEW.org_id AND role = 'owner') > 2 THEN RAISE 'too many owners'; END IF;
  RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER two_owners AFTER INSERT OR UPDATE ON members DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION two_owners();

-- This violates a deferred key for a moment, which works only while the key is deferred.
CREATE FUNCTION first_item() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
  INSERT INTO items (ticket_id, text) VALUES (NEW.id, 'first'); RETURN NEW; END $$;
CREATE TRIGGER first_item BEFORE INSERT ON tickets FOR EACH ROW WHEN (NEW.title = 'b') EXECUTE FUNCTION first_item();
