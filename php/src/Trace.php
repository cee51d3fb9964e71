<?php

namespace Tidewire;

use Illuminate\Database\Events\QueryExecuted;
use Illuminate\Database\MySqlConnection;

/** The state of one request: its statements, and the calls that wait for its end. */
class Trace
{
    private const MAX_BYTES = 900_000;
    private const MAX_PARAM_BYTES = 1000;
    private const UNKNOWN = '{"sql":""}'; // Tidewire cannot parse it, so the ticket expires soon.
    private const UNKNOWN_WRITE = '{"sql":"CALL"}'; // It also pauses a page.
    private const WRITE = '~\A(\s|--[^\n]*+\n|/\*[^*]*+\*++([^/*][^*]*+\*++)*+/)*+(with\b.*?\b)?(insert|update|delete|replace|merge|call)\b~is';
    // These servers start Laravel for each request. Octane does not, and its $_SERVER may be the worker's.
    private const STARTING_SERVERS = ['fpm-fcgi', 'cgi-fcgi', 'apache2handler', 'litespeed', 'cli-server'];

    public string $placeholder;
    public array $writes = []; // The keys are the SQL of each write.
    public int $count = 0; // How many statements are recorded, with repetitions.
    public array $afterwards = []; // The keys are the ids of users, so that each is checked once.
    public ?string $database = null; // It is set only on MySQL.
    private int $began;
    private float $startUpMs = 0; // How long the request had run before it reached the middleware.
    private int $bytes = 0;
    private array $storePatterns = []; // The keys are the table prefixes of connections.
    private array $statements = []; // The keys are the JSON of each statement.

    /** A trace records nothing if its request is skipped, or if the adapter is off. */
    public function __construct(public bool $isSkipped = false, public bool $isOn = true)
    {
        $this->placeholder = $isOn ? 'tidewire'.bin2hex(random_bytes(16)) : Tickets::NONE;
        $this->began = hrtime(true);
        if (in_array(PHP_SAPI, self::STARTING_SERVERS, true) && isset($_SERVER['REQUEST_TIME_FLOAT'])) {
            $this->startUpMs = max(0, microtime(true) - $_SERVER['REQUEST_TIME_FLOAT']) * 1000;
        }
    }

    public static function current(): ?self
    {
        return app()->bound(self::class) ? app(self::class) : null;
    }

    public function record(QueryExecuted $query): void
    {
        if ($this->isSkipped || ! $this->isOn || $this->isOfStore($query)) {
            return;
        }
        $this->count++;
        $isWrite = preg_match(self::WRITE, $query->sql) !== 0; // If PCRE gives up, it may be one.
        if ($isWrite) {
            $this->writes[$query->sql] = true;
        }
        // Tidewire follows one database, whose tables may have the same names as another's.
        $isElsewhere = $query->connection->getDatabaseName() !== app('db')->getDatabaseName();
        $json = $isElsewhere ? null : $this->jsonOf($query);
        if ($json !== null && $query->connection instanceof MySqlConnection) {
            $this->database = $query->connection->getDatabaseName();
        }
        $this->statements[$json ?? ($isWrite ? self::UNKNOWN_WRITE : self::UNKNOWN)] = true;
    }

    public function hasStatements(): bool
    {
        return $this->statements !== [];
    }

    /** Returns the milliseconds that the request has taken at a time of hrtime, with Laravel's start-up. */
    public function tookMs(float $time): float
    {
        return $this->startUpMs + ($time - $this->began) / 1e6;
    }

    /** Returns the body of a request for a ticket, with the age at a time of hrtime. */
    public function toJson(float $time): string
    {
        $ageMs = ceil(($time - $this->began) / 1e6);

        return sprintf('{"age_ms":%d,"statements":[%s]}', $ageMs, implode(',', array_keys($this->statements)));
    }

    /** Returns a statement as JSON, or null if it does not fit or cannot be encoded. */
    private function jsonOf(QueryExecuted $query): ?string
    {
        if ($this->bytes > self::MAX_BYTES) {
            return null;
        }
        $bindings = array_values($query->connection->prepareBindings($query->bindings));
        $json = (string) json_encode(['sql' => $query->sql, 'params' => array_map([$this, 'param'], $bindings)]);
        if (! isset($this->statements[$json])) {
            $this->bytes += strlen($json) + 1;
        }

        return $json !== '' && $this->bytes <= self::MAX_BYTES ? $json : null;
    }

    /** Recognizes Laravel's database drivers of sessions and caches, whose rows any request changes. */
    private function isOfStore(QueryExecuted $query): bool
    {
        $prefix = (string) $query->connection->getTablePrefix();
        $this->storePatterns[$prefix] ??= $this->storeTablePattern($prefix);
        $table = $this->storePatterns[$prefix];
        $read = "select \* from $table where .(id|key).";
        $write = "(update|delete from|insert[a-z ]* into) $table";

        return preg_match("/^($read|$write) /", $query->sql) === 1;
    }

    /** Returns a regular expression for the quoted name of a table of sessions or of the cache. */
    private function storeTablePattern(string $prefix): string
    {
        $tables = [config('cache.stores.database.table') ?? 'cache', 'cache_locks'];
        if (config('session.driver') === 'database') {
            $tables[] = config('session.table');
        }
        $names = array_map(fn (?string $table) => preg_quote($prefix.$table, '/'), $tables);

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
