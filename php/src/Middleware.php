<?php

namespace Tidewire;

/** The outermost middleware. It traces a request, and gives its response a ticket on demand. */
class Middleware
{
    public function handle($request, $next)
    {
        if (Trace::current()) { // An internal request belongs to the one that makes it.
            return $next($request);
        }
        $trace = app()->instance(Trace::class, new Trace);
        try {
            $response = $next($request);
        } finally {
            app()->forgetInstance(Trace::class);
            $trace->afterwards->each(fn ($call) => $call());
        }
        if ($response->getContent() === false) { // A stream runs its statements later.
            return $response;
        }
        // The ticket of a rejected request would show when a forbidden row changes.
        $isAccepted = $response->isSuccessful() || $response->getStatusCode() === 304;
        $isRead = $isAccepted && $request->isMethod('GET');
        $isLive = $isRead && $request->hasHeader('Tidewire-Live');
        $isInBody = str_contains($response->getContent(), $trace->placeholder);
        $ticket = $isAccepted && ($isLive || $isInBody) ? $trace->ticket() : '';
        if ($isInBody) {
            // Laravel's setContent would forget the view, from which an application's tests read.
            (fn () => $this->content = str_replace($trace->placeholder, $ticket, $this->content))->call($response);
            $response->headers->remove('Content-Length');
        }
        if ($isLive) {
            // A cache would answer a refetch with the old rows. A CDN prefers its own headers.
            $response->headers->add(['Tidewire-Ticket' => $ticket, 'Cache-Control' => 'no-store']);
            array_map([$response->headers, 'remove'], preg_grep('/cdn-cache-control$|^surrogate-control$/', $response->headers->keys()));
        } elseif ($isRead) {
            $response->setVary('Tidewire-Live', replace: false);
        }

        return $response;
    }
}
