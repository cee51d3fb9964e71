<?php

namespace Tidewire;

use Illuminate\Http\Request;
use Symfony\Component\HttpFoundation\Response;

/** An HTML page that gets the script and a ticket. spec/adapters.md has the rules. */
class Page
{
    /** The value of Tidewire-Live with which the script fetches its page again. */
    public const REFRESH = 'page';
    public const SCRIPT_PATH = '/_tidewire/script';

    private const MAX_BYTES = 16 << 20;
    /** Livewire and Inertia draw their pages themselves, and so do the helpers for data-tidewire. */
    private const OWNED = '/\s(wire:snapshot="|data-update-uri="|data-tidewire="|data-page="\{&quot;component|data-page="[^"]*" type="application\/json")/';

    /** The script's tag goes in at the offset. */
    private function __construct(private Response $response, public string $html, private int $offset)
    {
    }

    /** Returns the script, which comes from the application's origin so that no page waits for Tidewire. */
    public static function script(): Response
    {
        return new \Illuminate\Http\Response(file_get_contents(__DIR__.'/../resources/page.min.js'), 200, [
            'Content-Type' => 'text/javascript; charset=utf-8',
            'Cache-Control' => 'public, max-age=3600',
        ]);
    }

    /** Reports whether the response to a request may become a live page. */
    public static function mayAnswer(Request $request): bool
    {
        $isOwned = $request->hasHeader('X-Inertia') || $request->hasHeader('X-Livewire-Navigate');

        return config('tidewire.pages') && $request->isMethod('GET') && ! $isOwned;
    }

    /** Gives a refresh the referrer of its page, and keeps the application to a readable encoding. */
    public static function prepare(Request $request): void
    {
        $referer = $request->header('Tidewire-Live') === self::REFRESH ? $request->header('Tidewire-Referer') : null;
        if ($referer === 'none') {
            $request->headers->remove('Referer');
            $request->server->remove('HTTP_REFERER');
        } elseif ($referer !== null) {
            $request->headers->set('Referer', $referer);
            $request->server->set('HTTP_REFERER', $referer);
        }
        // PHP needs extensions for the newer encodings.
        $acceptsGzip = preg_match('/\bgzip\s*(,|$)/', $request->header('Accept-Encoding', ''));
        if ($acceptsGzip && str_contains($request->header('Accept', ''), 'text/html')) {
            $request->headers->set('Accept-Encoding', 'gzip');
        }
    }

    /** Returns the page in a response, if that has one. */
    public static function in(Response $response): ?self
    {
        $isHtml = preg_match('~^text/html~i', $response->headers->get('Content-Type', ''));
        if ($response->getStatusCode() !== 200 || ! $isHtml) {
            return null;
        }
        $html = match ($response->headers->get('Content-Encoding')) {
            null, 'identity' => $response->getContent(),
            'gzip' => (string) @gzdecode($response->getContent(), self::MAX_BYTES),
            default => '',
        };
        $offset = strlen($html) <= self::MAX_BYTES ? (new Markup($html))->scriptOffset() : null;

        return $offset === null || preg_match(self::OWNED, $html) ? null : new self($response, $html, $offset);
    }

    /** Reports whether the page invites shared caches to keep it for some time. */
    public function isShared(): bool
    {
        $headers = $this->response->headers;
        if (array_filter(['private', 'no-cache', 'no-store'], [$headers, 'hasCacheControlDirective'])) {
            return false;
        }
        $publicAge = $headers->hasCacheControlDirective('public') ? $headers->getCacheControlDirective('max-age') : 0;

        return (int) ($headers->getCacheControlDirective('s-maxage') ?? $publicAge) > 0;
    }

    /** Returns the body with both tags, in the response's own encoding. */
    public function withTicket(Answer $answer, Request $request): string
    {
        // The root may come from a proxy's header. After "//" or "/\", it would name a host.
        $root = preg_replace_callback('#[^\w/.%~-]#', fn (array $byte) => rawurlencode($byte[0]), $request->getBaseUrl());
        $source = '/'.ltrim($root.self::SCRIPT_PATH, '/');
        $url = self::escape(config('tidewire.public_url') ?: config('tidewire.url'));
        $html = substr_replace($this->html, "<script src=\"$source\"{$this->nonce()}></script>", $this->offset, 0);
        $watch = $answer->watch === null ? '' : " data-watch=\"$answer->watch\"";
        $html .= "<meta name=\"tidewire\" content=\"$answer->ticket\" data-url=\"$url\"$watch>";

        return $this->response->headers->get('Content-Encoding') === 'gzip' ? gzencode($html) : $html;
    }

    /** Returns the attribute for the first nonce that the response's policies have for scripts. */
    private function nonce(): string
    {
        foreach (['Content-Security-Policy', 'Content-Security-Policy-Report-Only'] as $header) {
            $policy = implode(',', $this->response->headers->all($header));
            foreach (['script-src-elem', 'script-src', 'default-src'] as $directive) {
                if (preg_match("~(?:^|[;,])\s*$directive\s[^;,]*?'nonce-([\w+/=-]+)'~i", $policy, $match)) {
                    return " nonce=\"$match[1]\"";
                }
            }
        }

        return '';
    }

    /** Returns text as ASCII, which is valid in a page of any encoding. */
    private static function escape(string $text): string
    {
        return mb_encode_numericentity(e($text), [0x80, 0x10FFFF, 0, 0x1FFFFF], 'UTF-8');
    }
}
