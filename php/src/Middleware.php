<?php

namespace Tidewire;

use Closure;
use Illuminate\Http\Request;
use Symfony\Component\HttpFoundation\Response;

/** The outermost middleware. It traces a request, and gives its response a ticket on demand. */
class Middleware
{
    /** With this in place of a ticket, Inertia's helper refreshes once to get one. */
    private const PARTIAL = 'stream';
    private const MAX_LOGGED_ROUTES = 100;

    public function handle(Request $request, Closure $next): Response
    {
        if (Trace::current()) { // An internal request belongs to the one that makes it.
            return $next($request);
        }
        $isOn = Settings::isOn();
        if (! $isOn && Settings::isEnabled()) {
            Notes::warnOnce('keyless', 'TIDEWIRE_KEY is not set, so nothing is live');
        }
        if ($isOn && config('tidewire.pages') && $request->isMethodCacheable() && $request->getPathInfo() === Page::SCRIPT_PATH) {
            return Page::script()->prepare($request);
        }
        // The helpers and Echo need a trace even while the adapter is off.
        $trace = new Trace(isSkipped: Settings::lists('skip', $request), isOn: $isOn);
        $mayBePage = $isOn && ! $trace->isSkipped && Page::mayAnswer($request);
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
        if (! $isStream && ! $trace->isSkipped && ($isOn || Refresh::isByHelper($request))) {
            $this->addTicket($request, $response, $trace, $mayBePage);
            Refresh::stayOnPage($request, $response);
        }

        return $response;
    }

    private function addTicket(Request $request, Response $response, Trace $trace, bool $mayBePage): void
    {
        $isAccepted = $this->mayHaveTicket($response);
        $isGet = $isAccepted && $request->isMethod('GET');
        $isRead = $isGet && $trace->hasStatements();
        $isLive = $request->hasHeader('Tidewire-Live');
        $isInBody = $trace->isOn && str_contains($response->getContent(), $trace->placeholder);
        $page = $isRead && $mayBePage && ! $isInBody ? Page::in($response) : null;
        if (! $isLive && $page?->isShared() && ! Settings::lists('cached_pages', $request)) {
            $route = Route::of($request)->name;
            $warning = "$route is not live, since shared caches may keep it: list it in tidewire.cached_pages to make it live";
            Notes::warnOnce('shared', $warning, self::MAX_LOGGED_ROUTES);

            return;
        }
        $ticket = '';
        if ($isAccepted && ! $isLive && $request->hasHeader('X-Inertia-Partial-Component')) {
            // A ticket would lack the rows of the props that this reload has left out.
            $ticket = self::PARTIAL;
        } elseif ($page) {
            $ticket = Tickets::ofPage($trace, Route::of($request), isRefresh: $request->header('Tidewire-Live') === Page::REFRESH);
        } elseif (($isRead && $isLive) || ($isAccepted && $isInBody)) {
            $ticket = Tickets::of($trace, Route::of($request));
        }
        if ($isInBody) {
            $this->setContent($response, str_replace($trace->placeholder, $ticket, $response->getContent()));
        } elseif ($page) {
            $this->setContent($response, $page->withTicket($ticket, $request));
        }
        // No script can read the header of a navigation, and it could overflow a proxy's buffer.
        if ($isRead && ($isLive || $page) && $request->header('Sec-Fetch-Mode') !== 'navigate') {
            $response->headers->set('Tidewire-Ticket', $ticket);
        }
        if ($isGet && $isLive) {
            $this->forbidCaching($response);
        } elseif ($isRead) {
            $response->setVary('Tidewire-Live', replace: false);
        }
    }

    /** The ticket of a rejected request would show when a forbidden row changes. 207 has a rejected part. */
    private function mayHaveTicket(Response $response): bool
    {
        $status = $response->getStatusCode();
        $isAttachment = preg_match('/^attachment/i', $response->headers->get('Content-Disposition', ''));

        return (($response->isSuccessful() && $status !== 207) || $status === 304) && ! $isAttachment;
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
