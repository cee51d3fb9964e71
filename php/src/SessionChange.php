<?php

namespace Tidewire;

/**
 * Judges what a request has done to its session, by the rules of spec/adapters.md. It compares
 * snapshots, which have each value under the path of its keys. The snapshot of
 * ['user' => ['name' => 'Ann']] is ["\0user" => CONTAINER, "\0user\0name" => 'Ann'].
 */
class SessionChange
{
    private const MIN_SECRET = 6;
    private const MIN_TOKEN = 20;
    // A larger session has no snapshot. It counts as changed, but has no texts.
    private const MAX_VALUES = 10_000;
    private const MAX_DEPTH = 32;
    // A body is searched for this many texts, and for this many parts of each.
    private const MAX_TEXTS = 100;
    private const MAX_PARTS = 10;
    private const YEAR_SECONDS = 365 * 24 * 3600;
    // These marks are arrays, which no other value of a snapshot is.
    private const CONTAINER = ['container'];
    private const TIME = ['time'];

    private bool $isUnknown;
    private array $before;
    private array $after;
    private string $decodedTarget;

    /** The target is the request's path and query, as they were sent. */
    public function __construct(?array $before, ?array $after, string $target, private bool $isRefresh)
    {
        $this->isUnknown = $before === null || $after === null;
        $this->before = $this->isUnknown ? [] : $before;
        $this->after = $this->isUnknown ? [] : $after;
        [$path, $query] = explode('?', $target, 2) + ['', ''];
        $this->decodedTarget = rawurldecode($path).'?'.urldecode($query);
    }

    /** Returns the snapshot of a session's values, or null if they are too many. */
    public static function snapshot(array $values): ?array
    {
        $snapshot = [];

        return self::addMembers($snapshot, '', $values, 0) ? $snapshot : null;
    }

    /** Reports whether more has changed than the values of times. */
    public function hasAny(): bool
    {
        $sorted = function (array $snapshot): array {
            ksort($snapshot, SORT_STRING);

            return $snapshot;
        };

        return $this->isUnknown || $sorted($this->before) !== $sorted($this->after);
    }

    /** Reports whether a body could show a secret. */
    public function isSuspect(): bool
    {
        return $this->suspects() !== [];
    }

    /** Reports whether the request has consumed or issued a text that its body shows. */
    public function hasSecret(string $body): bool
    {
        return array_filter($this->suspects(), fn (string $text) => self::shows($body, $text)) !== [];
    }

    /** Reports whether a refresh with this body saves its session. */
    public function isSavedByRefresh(string $body): bool
    {
        $hasCsrfToken = false;
        $tokens = [];
        foreach ($this->changed() as $path => $value) {
            if (is_string($value) && self::isCsrf($path)) {
                $hasCsrfToken = true;
            } elseif ($this->isText($value, $path) && $this->isText($this->before[$path] ?? null, $path)) {
                $tokens[] = $value;
            }
        }
        $isRotated = fn (string $text) => mb_strlen($text) >= self::MIN_TOKEN && ! self::shows($body, $text);
        $hasToken = $hasCsrfToken || array_filter(array_slice($tokens, 0, self::MAX_TEXTS), $isRotated);

        return $hasToken && ! $this->hasSecret($body);
    }

    /** Adds the members of an array to a snapshot, and reports whether they have fitted. */
    private static function addMembers(array &$snapshot, string $parent, array $members, int $depth): bool
    {
        foreach ($members as $key => $value) {
            $path = "$parent\0$key";
            if (count($snapshot) > self::MAX_VALUES || $depth > self::MAX_DEPTH) {
                return false;
            }
            if (self::isTime($value)) {
                $snapshot[$path] = self::TIME;
            } elseif (is_scalar($value)) {
                $snapshot[$path] = $value;
            } elseif ($value !== null) {
                $snapshot[$path] = self::CONTAINER;
                if (! self::addMembers($snapshot, $path, (array) $value, $depth + 1)) {
                    return false;
                }
            }
        }

        return true;
    }

    private static function isTime(mixed $value): bool
    {
        if (is_int($value) || is_float($value)) {
            return min(abs($value - time()), abs($value / 1000 - time())) < self::YEAR_SECONDS;
        }

        return is_string($value) ? preg_match('/^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/', $value) === 1 : $value instanceof \DateTimeInterface;
    }

    /** Returns the values that the request has added or replaced. */
    private function changed(): array
    {
        return array_filter($this->after, fn ($value, $path) => $value !== ($this->before[$path] ?? null), ARRAY_FILTER_USE_BOTH);
    }

    /** Returns the texts that are secrets if a body shows them. */
    private function suspects(): array
    {
        $texts = $this->textsOf(array_diff_key($this->before, $this->after));
        if ($this->isRefresh) {
            $new = array_diff($this->textsOf($this->changed()), array_filter($this->before, 'is_string'));
            $texts += array_filter($new, fn (string $text) => mb_strlen($text) >= self::MIN_SECRET);
        }

        return array_slice($texts, 0, self::MAX_TEXTS);
    }

    private function textsOf(array $snapshot): array
    {
        return array_filter($snapshot, fn ($value, $path) => $this->isText($value, $path), ARRAY_FILTER_USE_BOTH);
    }

    private function isText(mixed $value, string $path): bool
    {
        if (! is_string($value) || $value === '' || self::isCsrf($path)) {
            return false;
        }

        return ! preg_match('~^(/|https?://)~', $value) && ! str_contains($this->decodedTarget, $value);
    }

    private static function isCsrf(string $path): bool
    {
        return preg_match('/\x00_token(\x00|\z)|csrf|xsrf/i', $path) === 1;
    }

    private static function shows(string $body, string $text): bool
    {
        $parts = array_slice(preg_split('/[<>&"\']/', $text, flags: PREG_SPLIT_NO_EMPTY), 0, self::MAX_PARTS);

        return $parts && ! array_filter($parts, fn (string $part) => ! str_contains($body, $part));
    }
}
