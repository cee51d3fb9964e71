<?php

namespace Tidewire;

/** Exchanges a request's statements for a ticket. After a failure, all workers pause for 5 s. */
class Tickets
{
    /** With this ticket, the page polls. */
    public const NONE = 'none';
    /** With this ticket, the page makes no request. */
    public const PAUSED = 'paused';

    /** Only these characters are safe in HTML, JSON and headers alike. */
    private const TICKET = '/^[\w-]+$/D';
    private const TIMEOUT_MS = 250;
    private const PAUSE_SECONDS = 5;
    private const MAX_ROUTE_BYTES = 500;
    private const MAX_FORMS = 500;
    // A worker may spend a quarter of its time on slow answers.
    private const SLOW_SECONDS = 0.05;
    private const WINDOW_SECONDS = 5;
    private const MAX_WAITED_SECONDS = 1.25;

    /** Returns Tidewire's answer or NONE, and never throws. With $lateTicket, it reports what has followed that ticket. */
    public static function of(Trace $trace, Route $route, bool $isPage = false, ?string $lateTicket = null): Answer
    {
        $failure = Notes::get('failure');
        $began = microtime(true);
        if (abs($began - ($failure['at'] ?? 0)) < self::PAUSE_SECONDS) {
            return new Answer(self::NONE);
        }
        try {
            $answer = self::request($trace, $route, $isPage, $lateTicket);
            $ended = microtime(true);
            if ($ended - $began > self::SLOW_SECONDS) {
                self::countSlowWait($began, $ended);
            } elseif ($failure) {
                Notes::forget('failure');
            }
        } catch (\Throwable $error) {
            self::noteFailure($error->getMessage());

            return new Answer(self::NONE);
        }

        return $answer;
    }

    /** Returns the ticket of a page. It remembers the writes that Tidewire allows, for the time of an outage. */
    public static function ofPage(Trace $trace, Route $route, bool $isRefresh): Answer
    {
        $answer = self::of($trace, $route, isPage: true);
        if ($trace->effect !== null) { // A node of the previous release ignores effects.
            return new Answer(self::PAUSED);
        }
        if (! $trace->writes || $answer->ticket === self::PAUSED) {
            return $answer;
        }
        $newForms = array_diff(array_keys($trace->writes), Notes::get('writes'));
        if ($answer->ticket === self::NONE) {
            // Nobody has judged those writes, which polling would repeat.
            return $newForms && ! $isRefresh ? new Answer(self::PAUSED) : $answer;
        }
        if ($newForms) {
            Notes::update('writes', fn (array $forms) => array_slice(array_unique([...$forms, ...$newForms]), -self::MAX_FORMS));
        }

        return $answer;
    }

    /** Adds a slow wait to the sum of this worker, and throws if that is too high. */
    private static function countSlowWait(float $began, float $ended): void
    {
        $worker = gethostname().' '.getmypid();
        $waits = Notes::update('waits', function (array $waits) use ($worker, $began, $ended): array {
            $waits = array_filter($waits, fn (array $wait) => abs($ended - $wait['since']) < self::WINDOW_SECONDS);
            $waits[$worker] ??= ['since' => $began, 'sum' => 0];
            $waits[$worker]['sum'] += $ended - $began;

            return $waits;
        });
        if ($waits[$worker]['sum'] > self::MAX_WAITED_SECONDS) {
            throw new \RuntimeException("slow answers have taken a quarter of a worker's time");
        }
    }

    private static function request(Trace $trace, Route $route, bool $isPage, ?string $lateTicket): Answer
    {
        $headers = ['Tidewire-Route: '.rawurlencode(substr($route->name, 0, self::MAX_ROUTE_BYTES))];
        if ($route->isTemplate) {
            $headers[] = 'Tidewire-Template: 1';
        }
        if ($trace->database !== null) {
            $headers[] = 'Tidewire-Database: '.rawurlencode($trace->database);
        }
        if ($isPage) {
            $headers[] = 'Tidewire-Page: 1';
        }
        if ($isPage && $trace->effect !== null) {
            $headers[] = "Tidewire-Acted: $trace->effect";
        }
        if ($lateTicket !== null) {
            $headers[] = "Tidewire-Late: $lateTicket";
        }
        $now = hrtime(true);
        $headers[] = sprintf('Tidewire-Took-Ms: %.1F', $trace->tookMs($now)); // %F ignores the locale.
        // Tidewire subtracts the age from its own clock, so a later response could miss a change.
        $deadline = $now + self::TIMEOUT_MS * 1e6;
        $response = Tidewire::post('tickets', $trace->toJson($deadline), self::TIMEOUT_MS / 1000, $headers);
        if (hrtime(true) > $deadline) {
            throw new \RuntimeException('Tidewire has taken over '.self::TIMEOUT_MS.' ms');
        }
        if (! preg_match(self::TICKET, $response['ticket'] ?? '')) {
            throw new \RuntimeException('the response has no ticket; is TIDEWIRE_URL the address of Tidewire?');
        }

        return new Answer($response['ticket'], preg_match(self::TICKET, $response['watch'] ?? '') ? $response['watch'] : null);
    }

    private static function noteFailure(string $cause): void
    {
        // Tidewire's errors may have an id, which differs each time.
        $hash = md5(substr($cause, 0, 100));
        $isNew = false;
        Notes::update('failure', function (array $earlier) use ($hash, &$isNew): array {
            $isNew = $hash !== ($earlier['cause'] ?? null);

            return ['at' => microtime(true), 'cause' => $hash];
        });
        if ($isNew) {
            rescue(fn () => logger()->error("Tidewire: pages poll, because they get no ticket: $cause"), null, false);
        }
    }
}
