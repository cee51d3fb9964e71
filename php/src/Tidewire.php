<?php

namespace Tidewire;

class Tidewire
{
    /** Returns text for the response's body, in whose place the page gets its ticket. */
    public static function ticket(): string
    {
        $trace = Trace::current();

        return $trace && ! $trace->isSkipped ? $trace->placeholder : '';
    }

    /** Has a user's sessions and channels checked again, once this request has saved its session. */
    public static function reauthorize(string|int $id): void
    {
        // A middleware may log the user out during a check. Starting another would never end.
        if (AuthRoute::isInternal(request())) {
            return;
        }
        // Without waiting, this worker is free to answer the check.
        $call = fn () => rescue(fn () => self::post('actors/'.rawurlencode($id).'/reauthorize?wait=false', '{}'));
        $trace = Trace::current();
        if ($trace) {
            $trace->afterwards[$id] = $call;
        } else {
            $call();
        }
    }

    /** Posts JSON to Tidewire's HTTP API, and returns the response. It throws unless that succeeds. */
    public static function post(string $path, string $json, float $seconds = 2, array $headers = []): array
    {
        $url = rtrim(config('tidewire.url'), '/')."/v1/$path";
        $context = stream_context_create(['http' => [
            'method' => 'POST',
            'header' => ['Authorization: Bearer '.config('tidewire.key'), 'Content-Type: application/json', ...$headers],
            'content' => $json,
            'timeout' => $seconds,
            'ignore_errors' => true,
            'follow_location' => 0,
        ]]);
        $text = @file_get_contents($url, context: $context);
        $response = json_decode((string) $text, true);
        if (! is_array($response) || isset($response['code'])) {
            throw new \RuntimeException("POST $url has failed: ".($text ?: 'Tidewire does not respond'));
        }

        return $response;
    }
}
