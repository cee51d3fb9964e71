<?php

namespace Tidewire;

use Illuminate\Database\Events\QueryExecuted;
use Illuminate\Database\MySqlConnection;

/** The state of one request: its statements, its effect, and the calls that wait for its end. */
class Trace
{
    public const UNKNOWN = '{"sql":""}'; // Tidewire cannot parse it, so the ticket expires soon.
    public const UNKNOWN_WRITE = '{"sql":"CALL"}'; // It also pauses a page.

    private const MAX_BYTES = 900_000;
    private const MAX_PARAM_BYTES = 1000;
    private const WRITE = '~\A(\s|--[^\n]*+\n|/\*[^*]*+\*++([^/*][^*]*+\*++)*+/)*+(with\b.*?\b)?(insert|update|delete|replace|merge|call)\b~is';
    private const MONITORING_TABLES = 'telescope_(entries|entries_tags|monitoring)|pulse_(aggregates|entries|values)';
    // These servers start Laravel for each request. Octane does not, and its $_SERVER may be the worker's.
    private const STARTING_SERVERS = ['fpm-fcgi', 'cgi-fcgi', 'apache2handler', 'litespeed', 'cli-server'];

    public string $placeholder;
    public array $writes = []; // The JSON of one write for each form, which is the hash of SQL without its literals.
    public ?string $effect = null; // The first one of mail, job and secret.
    public bool $mayBePage = false;
    public ?SessionChange $sessionChange = null;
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
        // Tidewire follows one database, whose tables may have the same names as another's.
        $isElsewhere = $query->connection->getDatabaseName() !== app('db')->getDatabaseName();
        $json = $isElsewhere ? null : $this->jsonOf($query);
        if ($json !== null && $query->connection instanceof MySqlConnection) {
            $this->database = $query->connection->getDatabaseName();
        }
        if (self::isWrite($query->sql)) {
            // The letter keeps PHP from taking a hash for a number.
            $form = 'f'.substr(md5(preg_replace("/'[^']*+'|\b\d++\b/", '', $query->sql) ?? $query->sql), 0, 16);
            $this->addWrite($form, $json);
        } else {
            $this->addStatement($json, self::UNKNOWN);
        }
    }

    public static function isWrite(string $sql): bool
    {
        return preg_match(self::WRITE, $sql) !== 0; // If PCRE gives up, it may be one.
    }

    /** Adds a write, whose JSON is null if Tidewire cannot judge it. */
    public function addWrite(string $form, ?string $json): void
    {
        $this->writes[$form] = $this->addStatement($json, self::UNKNOWN_WRITE);
    }

    public function addEffect(string $effect): void
    {
        $this->effect ??= $effect;
    }

    /** Returns a trace of the writes and the effect that another one lacks, or null if there are none. */
    public function actionsBeyond(self $other): ?self
    {
        $rest = new self;
        $rest->database = $this->database;
        $rest->effect = $other->effect === null ? $this->effect : null;
        foreach (array_diff_key($this->writes, $other->writes) as $form => $json) {
            $rest->addWrite($form, $json);
        }

        return $rest->writes || $rest->effect ? $rest : null;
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

    /** Adds a statement, or its stand-in if it is null or does not fit. Returns what it has added. */
    private function addStatement(?string $json, string $standIn): string
    {
        if ($json !== null && ! isset($this->statements[$json])) {
            $this->bytes += strlen($json) + 1;
        }
        $added = $json !== null && $this->bytes <= self::MAX_BYTES ? $json : $standIn;
        $this->statements[$added] = true;

        return $added;
    }

    /** Returns a statement as JSON, or null if the trace is full or it cannot be encoded. */
    private function jsonOf(QueryExecuted $query): ?string
    {
        if ($this->bytes > self::MAX_BYTES) {
            return null;
        }
        $bindings = array_values($query->connection->prepareBindings($query->bindings));

        return json_encode(['sql' => $query->sql, 'params' => array_map([$this, 'param'], $bindings)]) ?: null;
    }

    /** Recognizes the stores of sessions, caches, Telescope and Pulse, whose rows any request changes. */
    private function isOfStore(QueryExecuted $query): bool
    {
        $prefix = (string) $query->connection->getTablePrefix();
        $this->storePatterns[$prefix] ??= $this->storePattern($prefix);

        return preg_match($this->storePatterns[$prefix], $query->sql) === 1;
    }

    /** Returns a regular expression for the statements of those stores. A dot stands for a quote. */
    private function storePattern(string $prefix): string
    {
        $tables = [config('cache.stores.database.table') ?? 'cache', 'cache_locks'];
        if (config('session.driver') === 'database') {
            $tables[] = config('session.table');
        }
        $names = array_map(fn (?string $table) => preg_quote($prefix.$table, '/'), $tables);
        $store = '.('.implode('|', $names).').';
        $monitoring = '.'.preg_quote($prefix, '/').'('.self::MONITORING_TABLES.').';
        $read = "select \* from $store where .(id|key).|select \S+( as \S+)? from $monitoring";
        $write = "(update|delete from|insert[a-z ]* into) ($store|$monitoring)";

        return "/^($read|$write)( |$)/";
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
