<?php

namespace Tidewire;

/** Exchanges a request's statements for a ticket. After a failure, all workers pause for 5 s. */
class Tickets
{
    /** With this ticket, the page polls. */
    public const NONE = 'none';

    private const TIMEOUT_MS = 250;
    private const PAUSE_SECONDS = 5;
    private const MAX_ROUTE_BYTES = 500;

    /** Returns the ticket, or NONE. It never throws. */
    public static function of(Trace $trace, string $route, bool $isPage = false): string
    {
        $failure = Notes::get('failure');
        if ($failure && abs(microtime(true) - $failure['at']) < self::PAUSE_SECONDS) {
            return self::NONE;
        }
        try {
            $ticket = self::request($trace, $route, $isPage);
        } catch (\Throwable $error) {
            self::noteFailure($error->getMessage(), $failure['cause'] ?? null);

            return self::NONE;
        }
        if ($failure) {
            Notes::forget('failure');
        }

        return $ticket;
    }

    private static function request(Trace $trace, string $route, bool $isPage): string
    {
        if (blank(config('tidewire.key'))) {
            throw new \RuntimeException('TIDEWIRE_KEY is not set');
        }
        $headers = ['Tidewire-Route: '.rawurlencode(substr($route, 0, self::MAX_ROUTE_BYTES))];
        if ($trace->database !== null) {
            $headers[] = 'Tidewire-Database: '.rawurlencode($trace->database);
        }
        if ($isPage) {
            $headers[] = 'Tidewire-Page: 1';
        }
        $now = hrtime(true);
        $headers[] = sprintf('Tidewire-Took-Ms: %.1F', $trace->tookMs($now)); // %F ignores the locale.
        // Tidewire subtracts the age from its own clock, so a later response could miss a change.
        $deadline = $now + self::TIMEOUT_MS * 1e6;
        $ticket = Tidewire::post('tickets', $trace->toJson($deadline), self::TIMEOUT_MS / 1000, $headers)['ticket'] ?? '';
        if (hrtime(true) > $deadline) {
            throw new \RuntimeException('Tidewire has taken over '.self::TIMEOUT_MS.' ms');
        }
        // Only these characters are safe in HTML, JSON and headers alike.
        if (! preg_match('/^[\w-]+$/D', $ticket)) {
            throw new \RuntimeException('the response has no ticket; is TIDEWIRE_URL the address of Tidewire?');
        }

        return $ticket;
    }

    private static function noteFailure(string $cause, ?string $earlierCause): void
    {
        Notes::put('failure', ['at' => microtime(true), 'cause' => $cause]);
        // Tidewire's errors may have an id, which differs each time.
        if (substr($cause, 0, 100) !== substr((string) $earlierCause, 0, 100)) {
            rescue(fn () => logger()->error("Tidewire: pages poll, because they get no ticket: $cause"), null, false);
        }
    }
}
