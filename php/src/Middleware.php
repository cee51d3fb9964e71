<?php

namespace Tidewire;

use Closure;
use Illuminate\Http\Request;
use Symfony\Component\HttpFoundation\Response;

/** The outermost middleware. It traces a request, and gives its response a ticket on demand. */
class Middleware
{
    public function handle(Request $request, Closure $next): Response
    {
        if (Trace::current()) { // An internal request belongs to the one that makes it.
            return $next($request);
        }
        $trace = new Trace;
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
        if (! $isStream) {
            $this->addTicket($request, $response, $trace);
        }

        return $response;
    }

    private function addTicket(Request $request, Response $response, Trace $trace): void
    {
        // The ticket of a rejected request would show when a forbidden row changes.
        $isAccepted = $response->isSuccessful() || $response->getStatusCode() === 304;
        $isRead = $isAccepted && $request->isMethod('GET');
        $isLive = $isRead && $request->hasHeader('Tidewire-Live');
        $isInBody = str_contains($response->getContent(), $trace->placeholder);
        $ticket = '';
        if ($isAccepted && ($isLive || $isInBody)) {
            $ticket = $trace->ticket($this->routeOf($request));
        }
        if ($isInBody) {
            $this->replaceInBody($response, $trace->placeholder, $ticket);
        }
        if ($isLive) {
            $response->headers->set('Tidewire-Ticket', $ticket);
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

    private function replaceInBody(Response $response, string $placeholder, string $ticket): void
    {
        $content = str_replace($placeholder, $ticket, $response->getContent());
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
