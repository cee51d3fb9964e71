<?php

namespace Tidewire;

use Illuminate\Database\Events\QueryExecuted;

/** The state of one request: its statements, and the calls that wait for its end. */
class Trace
{
    private const TIMEOUT_MS = 250;
    private const MAX_BYTES = 900_000;
    private const UNKNOWN = '{"sql":""}'; // Tidewire cannot parse it, so the ticket expires soon.

    public string $placeholder;
    public \Illuminate\Support\Collection $afterwards;
    private int $began;
    private int $bytes = 0;
    private array $statements = []; // The keys are the JSON of each statement.

    public function __construct()
    {
        $this->placeholder = 'tidewire'.bin2hex(random_bytes(16));
        $this->afterwards = collect();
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
        $params = array_map([$this, 'param'], array_values($query->connection->prepareBindings($query->bindings)));
        $json = json_encode(['sql' => $query->sql, 'params' => $params]) ?: self::UNKNOWN;
        $this->bytes += isset($this->statements[$json]) ? 0 : strlen($json) + 1;
        // Tidewire follows one database, whose tables may have the same names as another's.
        $isElsewhere = $query->connection->getDatabaseName() !== app('db')->getDatabaseName();
        $this->statements[$isElsewhere || $this->bytes > self::MAX_BYTES ? self::UNKNOWN : $json] = true;
    }

    /** Exchanges the statements for a ticket. With the ticket "none", the page polls. */
    public function ticket(): string
    {
        // Tidewire subtracts the age from its own clock, so a later response could miss a change.
        $deadline = hrtime(true) + self::TIMEOUT_MS * 1e6;
        $body = sprintf('{"age_ms":%d,"statements":[%s]}', ceil(($deadline - $this->began) / 1e6), implode(',', array_keys($this->statements)));
        $ticket = rescue(fn () => Tidewire::post('tickets', $body, self::TIMEOUT_MS / 1000)['ticket'], '');

        // Only these characters are safe in HTML, JSON and headers alike.
        return hrtime(true) <= $deadline && preg_match('/^[\w-]+$/D', $ticket) ? $ticket : 'none';
    }

    /** Recognizes Laravel's database drivers of sessions and caches, whose rows any request changes. */
    private function isOfStore(QueryExecuted $query): bool
    {
        $sessions = config('session.driver') === 'database' ? [config('session.table')] : [];
        $tables = [...$sessions, config('cache.stores.database.table') ?? 'cache', 'cache_locks'];
        $names = implode('|', array_map(fn ($table) => preg_quote($query->connection->getTablePrefix().$table, '/'), $tables));

        return preg_match("/^(select \* from .($names). where .(id|key).|(update|delete from|insert[a-z ]* into) .($names).) /", $query->sql);
    }

    /** Returns a binding as JSON can hold it. An empty object stands for any value. */
    private function param(mixed $value): mixed
    {
        $value = $value instanceof \Stringable ? (string) $value : $value;
        $isExact = is_string($value) ? strlen($value) <= 1000 && preg_match('//u', $value) : is_scalar($value) || $value === null;

        return $isExact ? $value : new \stdClass;
    }
}
