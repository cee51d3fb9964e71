<?php

namespace Tidewire;

use Illuminate\Database\{Connection, MySqlConnection};
use Illuminate\Database\Events\QueryExecuted;

/** The state of one request: its statements, and the calls that wait for its end. */
class Trace
{
    private const TIMEOUT_MS = 250;
    private const MAX_BYTES = 900_000;
    private const MAX_PARAM_BYTES = 1000;
    private const MAX_ROUTE_BYTES = 500;
    private const UNKNOWN = '{"sql":""}'; // Tidewire cannot parse it, so the ticket expires soon.

    public string $placeholder;
    public array $afterwards = []; // The keys are the ids of users, so that each is checked once.
    private int $began;
    private int $bytes = 0;
    private ?string $database = null; // It is set only on MySQL.
    private array $statements = []; // The keys are the JSON of each statement.

    public function __construct()
    {
        $this->placeholder = 'tidewire'.bin2hex(random_bytes(16));
        $this->began = hrtime(true);
    }

    public static function current(): ?self
    {
        return app()->bound(self::class) ? app(self::class) : null;
    }

    public function record(QueryExecuted $query): void
    {
        if ($this->bytes > self::MAX_BYTES || $this->isOfStore($query)) {
            return;
        }
        $bindings = array_values($query->connection->prepareBindings($query->bindings));
        $params = array_map([$this, 'param'], $bindings);
        $json = json_encode(['sql' => $query->sql, 'params' => $params]) ?: self::UNKNOWN;
        if (! isset($this->statements[$json])) {
            $this->bytes += strlen($json) + 1;
        }
        // Tidewire follows one database, whose tables may have the same names as another's.
        $isElsewhere = $query->connection->getDatabaseName() !== app('db')->getDatabaseName();
        if ($isElsewhere || $this->bytes > self::MAX_BYTES) {
            $json = self::UNKNOWN;
        } elseif ($query->connection instanceof MySqlConnection) {
            $this->database = $query->connection->getDatabaseName();
        }
        $this->statements[$json] = true;
    }

    /** Exchanges the statements for a ticket. With the ticket "none", the page polls. */
    public function ticket(string $route): string
    {
        // Tidewire subtracts the age from its own clock, so a later response could miss a change.
        $deadline = hrtime(true) + self::TIMEOUT_MS * 1e6;
        $ageMs = ceil(($deadline - $this->began) / 1e6);
        $body = sprintf('{"age_ms":%d,"statements":[%s]}', $ageMs, implode(',', array_keys($this->statements)));
        $headers = ['Tidewire-Route: '.rawurlencode(substr($route, 0, self::MAX_ROUTE_BYTES))];
        if ($this->database !== null) {
            $headers[] = 'Tidewire-Database: '.rawurlencode($this->database);
        }
        $ticket = rescue(fn () => Tidewire::post('tickets', $body, self::TIMEOUT_MS / 1000, $headers)['ticket'], '');
        $isInTime = hrtime(true) <= $deadline;
        // Only these characters are safe in HTML, JSON and headers alike.
        $isSafe = preg_match('/^[\w-]+$/D', $ticket);

        return $isInTime && $isSafe ? $ticket : 'none';
    }

    /** Recognizes Laravel's database drivers of sessions and caches, whose rows any request changes. */
    private function isOfStore(QueryExecuted $query): bool
    {
        $table = $this->storeTablePattern($query->connection);
        $read = "select \* from $table where .(id|key).";
        $write = "(update|delete from|insert[a-z ]* into) $table";

        return preg_match("/^($read|$write) /", $query->sql) === 1;
    }

    /** Returns a regular expression for the quoted name of a table of sessions or of the cache. */
    private function storeTablePattern(Connection $connection): string
    {
        $tables = [config('cache.stores.database.table') ?? 'cache', 'cache_locks'];
        if (config('session.driver') === 'database') {
            $tables[] = config('session.table');
        }
        $names = array_map(fn (?string $table) => preg_quote($connection->getTablePrefix().$table, '/'), $tables);

        return '.('.implode('|', $names).').';
    }

    /** Returns a binding as JSON can hold it. An empty object stands for any value. */
    private function param(mixed $value): mixed
    {
        if (is_string($value) || $value instanceof \Stringable) {
            $text = (string) $value;
            $isShortUtf8 = strlen($text) <= self::MAX_PARAM_BYTES && preg_match('//u', $text);

            return $isShortUtf8 ? $text : new \stdClass;
        }

        return is_scalar($value) || $value === null ? $value : new \stdClass;
    }
}
