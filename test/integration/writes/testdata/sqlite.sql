CREATE TRIGGER count_items AFTER INSERT ON items BEGIN UPDATE tickets SET items = items + 1 WHERE id = NEW.ticket_id; END;
CREATE TRIGGER one_main AFTER INSERT ON tags WHEN NEW.main = 1 BEGIN UPDATE tags SET main = 0 WHERE id <> NEW.id; END;
