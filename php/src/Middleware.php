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
        app()->forgetInstance(Late::class);
        $isOn = Settings::isOn();
        if (! $isOn && Settings::isEnabled()) {
            Notes::warnOnce('keyless', 'TIDEWIRE_KEY is not set, so nothing is live');
        }
        if ($isOn && config('tidewire.pages') && $request->isMethodCacheable() && $request->getPathInfo() === Page::SCRIPT_PATH) {
            return Page::script()->prepare($request);
        }
        // The helpers and Echo need a trace even while the adapter is off.
        $trace = new Trace(isSkipped: Settings::lists('skip', $request), isOn: $isOn);
        $trace->mayBePage = $isOn && ! $trace->isSkipped && Page::mayAnswer($request);
        if ($trace->mayBePage) {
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
            $this->addTicket($request, $response, $trace);
            Refresh::stayOnPage($request, $response);
        }

        return $response;
    }

    /** Laravel calls this after it has sent the response, and before `defer` and `terminating`. */
    public function terminate(): void
    {
        Late::current()?->responseSent();
    }

    private function addTicket(Request $request, Response $response, Trace $trace): void
    {
        $isAccepted = $this->mayHaveTicket($response);
        $isGet = $isAccepted && $request->isMethod('GET');
        $isLive = $request->hasHeader('Tidewire-Live');
        $isInBody = $trace->isOn && str_contains($response->getContent(), $trace->placeholder);
        $page = $isGet && ! $isInBody ? $this->pageIn($response, $trace) : null;
        $isRead = $isGet && ($page || $trace->hasStatements());
        if (! $isLive && $page?->isShared() && ! Settings::lists('cached_pages', $request)) {
            $route = Route::of($request)->name;
            $warning = "$route is not live, since shared caches may keep it: list it in tidewire.cached_pages to make it live";
            Notes::warnOnce('shared', $warning, self::MAX_LOGGED_ROUTES);

            return;
        }
        $answer = new Answer('');
        if ($isAccepted && ! $isLive && $request->hasHeader('X-Inertia-Partial-Component')) {
            // A ticket would lack the rows of the props that this reload has left out.
            $answer = new Answer(self::PARTIAL);
        } elseif ($page || ($isRead && $isLive) || ($isAccepted && $isInBody)) {
            $answer = $this->ask($request, $trace, isPage: $page !== null);
        }
        if ($isInBody) {
            $this->setContent($response, str_replace($trace->placeholder, $answer->ticket, $response->getContent()));
        } elseif ($page) {
            $this->setContent($response, $page->withTicket($answer, $request));
            $response->headers->add(array_filter(['Tidewire-Acted' => $trace->effect]));
        }
        // No script can read the header of a navigation, and it could overflow a proxy's buffer.
        if ($isRead && ($isLive || $page) && $request->header('Sec-Fetch-Mode') !== 'navigate') {
            $response->headers->add(array_filter(['Tidewire-Ticket' => $answer->ticket, 'Tidewire-Watch' => $answer->watch]));
        }
        if ($isGet && $isLive) {
            $this->forbidCaching($response);
        } elseif ($isRead) {
            $response->setVary('Tidewire-Live', replace: false);
        }
    }

    /** Returns the page in a response if it needs a ticket, and notes a secret that it shows. */
    private function pageIn(Response $response, Trace $trace): ?Page
    {
        $mayNeedTicket = $trace->hasStatements() || $trace->effect || $trace->sessionChange?->isSuspect();
        $page = $trace->mayBePage && $mayNeedTicket ? Page::in($response) : null;
        if ($page && $trace->sessionChange?->hasSecret($page->html)) {
            $trace->addEffect('secret');
        }

        return $trace->hasStatements() || $trace->effect ? $page : null;
    }

    /** Asks for a ticket, and records what a GET request does afterwards. */
    private function ask(Request $request, Trace $trace, bool $isPage): Answer
    {
        $route = Route::of($request);
        if (! $request->isMethod('GET')) {
            return Tickets::of($trace, $route);
        }
        Late::attach($route, $trace);
        $isRefresh = $request->header('Tidewire-Live') === Page::REFRESH;
        $answer = $isPage ? Tickets::ofPage($trace, $route, $isRefresh) : Tickets::of($trace, $route);
        Late::begin($route, $trace, $isPage && $answer->isIssued() ? $answer->ticket : null);

        return $answer;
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
