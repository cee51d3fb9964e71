<?php

namespace Tidewire;

use Closure;
use Illuminate\Http\Request;
use Illuminate\Support\Str;
use Symfony\Component\HttpFoundation\Response;

/** The outermost middleware. It traces a request, and gives its response a ticket on demand. */
class Middleware
{
    /** With this in place of a ticket, Inertia's helper refreshes once to get one. */
    private const PARTIAL = 'stream';

    public function handle(Request $request, Closure $next): Response
    {
        if (Trace::current()) { // An internal request belongs to the one that makes it.
            return $next($request);
        }
        if (config('tidewire.pages') && $request->isMethodCacheable() && $request->getPathInfo() === Script::PATH) {
            return Script::response()->prepare($request);
        }
        $trace = new Trace(isSkipped: $this->isSkipped($request));
        $mayBePage = ! $trace->isSkipped && Page::mayAnswer($request);
        if ($mayBePage) {
            Page::prepare($request);
        }
        app()->instance(Trace::class, $trace);
        try {
            $response = $next($request);
        } finally {
            app()->forgetInstance(Trace::class);
            foreach ($trace->afterwards as $call) {
                $call();
            }
        }
        $isStream = $response->getContent() === false; // A stream runs its statements later.
        if (! $isStream && ! $trace->isSkipped) {
            $this->addTicket($request, $response, $trace, $mayBePage);
            Refresh::stayOnPage($request, $response);
        }

        return $response;
    }

    private function isSkipped(Request $request): bool
    {
        $prefixes = array_map(fn (string $prefix) => Str::start($prefix, '/'), (array) config('tidewire.skip'));

        return Str::startsWith(rawurldecode($request->getPathInfo()), $prefixes);
    }

    private function addTicket(Request $request, Response $response, Trace $trace, bool $mayBePage): void
    {
        // The ticket of a rejected request would show when a forbidden row changes.
        $isAccepted = $response->isSuccessful() || $response->getStatusCode() === 304;
        $isGet = $isAccepted && $request->isMethod('GET');
        $isRead = $isGet && $trace->hasStatements();
        $isLive = $request->hasHeader('Tidewire-Live');
        $isInBody = str_contains($response->getContent(), $trace->placeholder);
        $page = $isRead && $mayBePage && ! $isInBody ? Page::in($response) : null;
        $ticket = '';
        if ($isAccepted && ! $isLive && $request->hasHeader('X-Inertia-Partial-Component')) {
            // A ticket would lack the rows of the props that this reload has left out.
            $ticket = self::PARTIAL;
        } elseif ($page || ($isRead && $isLive) || ($isAccepted && $isInBody)) {
            $ticket = Tickets::of($trace, $this->routeOf($request), isPage: $page !== null);
        }
        if ($page && ! $isLive && $ticket === 'none' && $trace->hasWrite) {
            $ticket = 'paused'; // Nobody has judged that write, which polling would repeat.
        }
        if ($isInBody) {
            $this->setContent($response, str_replace($trace->placeholder, $ticket, $response->getContent()));
        } elseif ($page) {
            $this->setContent($response, $page->withTicket($ticket, $request));
        }
        if ($isRead && ($isLive || $page)) {
            $response->headers->set('Tidewire-Ticket', $ticket);
        }
        if ($isGet && $isLive) {
            $this->forbidCaching($response);
        } elseif ($isRead) {
            $response->setVary('Tidewire-Live', replace: false);
        }
    }

    /** Returns the route's template. All of Livewire's updates have one route, so they get their components' names. */
    private function routeOf(Request $request): string
    {
        if (! $request->routeIs('*livewire.update')) {
            return '/'.ltrim($request->route()?->uri() ?? $request->path(), '/');
        }
        $nameOf = fn (array $component) => data_get(json_decode($component['snapshot']), 'memo.name');
        $names = rescue(fn () => collect($request->input('components'))->map($nameOf)->unique()->implode(','), '', false);

        return '/livewire/'.str_replace('::', '.', $names ?: 'update');
    }

    private function setContent(Response $response, string $content): void
    {
        // Laravel's setContent would forget the view, from which an application's tests read.
        $setContent = function () use ($content): void {
            $this->content = $content;
        };
        $setContent->call($response);
        $response->headers->remove('Content-Length');
    }

    /** Keeps caches from answering a refetch with the old rows. A CDN prefers its own headers. */
    private function forbidCaching(Response $response): void
    {
        $response->headers->set('Cache-Control', 'no-store');
        foreach (preg_grep('/cdn-cache-control$|^surrogate-control$/', $response->headers->keys()) as $name) {
            $response->headers->remove($name);
        }
    }
}
