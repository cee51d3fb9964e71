<?php

namespace Tidewire;

use Illuminate\Http\Request;
use Symfony\Component\HttpFoundation\Response;

/** An HTML page that gets the script and a ticket. spec/adapters.md has the rules. */
class Page
{
    /** The value of Tidewire-Live with which the script fetches its page again. */
    public const REFRESH = 'page';

    private const MAX_INFLATED_BYTES = 16 << 20;
    /** Livewire and Inertia draw their pages themselves, and so do the helpers for data-tidewire. */
    private const OWNED = '/\s(wire:snapshot="|data-update-uri="|data-tidewire="|data-page="\{&quot;component|data-page="[^"]*" type="application\/json")/';

    /** The tags go in at the offsets start and end. */
    private function __construct(private Response $response, private string $html, private int $start, private int $end)
    {
    }

    /** Reports whether the response to a request may become a live page. */
    public static function mayAnswer(Request $request): bool
    {
        $isOwned = $request->hasHeader('X-Inertia') || $request->hasHeader('X-Livewire-Navigate');

        return config('tidewire.pages') && $request->isMethod('GET') && ! $isOwned;
    }

    /** Removes the headers with which the application could send something that is no readable page. */
    public static function prepare(Request $request): void
    {
        if ($request->header('Tidewire-Live') === self::REFRESH) {
            $request->headers->remove('If-None-Match');
            $request->headers->remove('If-Modified-Since');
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
        $isAttachment = preg_match('/^attachment/i', $response->headers->get('Content-Disposition', ''));
        if ($response->getStatusCode() !== 200 || ! $isHtml || $isAttachment) {
            return null;
        }
        $html = match ($response->headers->get('Content-Encoding')) {
            null, 'identity' => $response->getContent(),
            'gzip' => (string) @gzdecode($response->getContent(), self::MAX_INFLATED_BYTES),
            default => '',
        };
        if (! preg_match('/<head(\s[^>]*)?>/i', $html, $head, PREG_OFFSET_CAPTURE) || preg_match(self::OWNED, $html)) {
            return null;
        }
        $start = $head[0][1] + strlen($head[0][0]);
        $end = stripos($html, '</head>', $start);

        return $end === false ? null : new self($response, $html, $start, $end);
    }

    /** Returns the body with both tags, in the response's own encoding. */
    public function withTicket(string $ticket, Request $request): string
    {
        $source = self::escape($request->getBaseUrl().Script::PATH);
        $url = self::escape(config('tidewire.public_url') ?: config('tidewire.url'));
        $html = substr_replace($this->html, "<meta name=\"tidewire\" content=\"$ticket\" data-url=\"$url\">", $this->end, 0);
        $html = substr_replace($html, "<script src=\"$source\"{$this->nonce()}></script>", $this->start, 0);

        return $this->response->headers->get('Content-Encoding') === 'gzip' ? gzencode($html) : $html;
    }

    /** Returns the attribute for the first nonce that the response's policy has for scripts. */
    private function nonce(): string
    {
        $policy = implode(',', $this->response->headers->all('Content-Security-Policy'));
        foreach (['script-src', 'default-src'] as $directive) {
            if (preg_match("~{$directive}[^;,]*?'nonce-([\w+/=-]+)'~i", $policy, $match)) {
                return " nonce=\"$match[1]\"";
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
