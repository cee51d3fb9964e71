<?php

namespace Tidewire;

use Illuminate\Http\Response;

/** Serves the pages' script from the application's origin, so that no page waits for Tidewire. */
class Script
{
    public const PATH = '/_tidewire.js';

    private const KEPT_SECONDS = 3600;
    private const TIMEOUT_SECONDS = 1;

    public static function response(): Response
    {
        $text = self::text();
        if ($text === null) {
            return new Response('', 503, ['Cache-Control' => 'no-store']);
        }

        return new Response($text, 200, [
            'Content-Type' => 'text/javascript; charset=utf-8',
            'Cache-Control' => 'public, max-age='.self::KEPT_SECONDS,
        ]);
    }

    /** Returns the copy, which is renewed after an hour unless Tidewire is down. */
    private static function text(): ?string
    {
        $copy = Notes::get('script');
        if ($copy && time() < $copy['until']) {
            return $copy['text'];
        }
        $text = self::fetch() ?? $copy['text'] ?? null;
        if ($text !== null) {
            Notes::put('script', ['text' => $text, 'until' => time() + self::KEPT_SECONDS]);
        }

        return $text;
    }

    private static function fetch(): ?string
    {
        $context = stream_context_create(['http' => ['timeout' => self::TIMEOUT_SECONDS, 'follow_location' => 0]]);
        $stream = @fopen(Tidewire::urlOf('page.js'), 'r', context: $context);
        if (! $stream) {
            return null;
        }
        $text = @stream_get_contents($stream);
        ['wrapper_data' => $headers, 'timed_out' => $isLate] = stream_get_meta_data($stream);
        fclose($stream);
        $isScript = preg_grep('/^content-type:.*javascript/i', $headers);
        $isCut = $isLate || preg_grep('/^content-length:(?!\s*'.strlen((string) $text).'$)/i', $headers);

        return $text && $isScript && ! $isCut ? $text : null;
    }
}
