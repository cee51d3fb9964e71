<?php

namespace Tidewire;

use Closure;
use Illuminate\Contracts\Session\Session;
use Illuminate\Http\Request;
use Illuminate\Session\Middleware\StartSession;
use Illuminate\Support\Arr;
use Symfony\Component\HttpFoundation\Response;

/** Saving renews a session and ages its flash data, so a live request saves only what must not be lost. */
class Sessions extends StartSession
{
    protected function handleStatefulRequest(Request $request, $session, Closure $next): mixed
    {
        $session->setRequestOnHandler($request);
        if ($request->routeIs('tidewire') || AuthRoute::isInternal($request)) {
            return $this->onlyRead($request, $session, $next);
        }
        // The refetch of an expired session may end at a login form, which needs a new one.
        if ($this->isRefetch($request) && $session->getHandler()->read($session->getId())) {
            return $this->refetch($request, $session, $next);
        }
        if (! Trace::current()?->mayBePage) {
            return parent::handleStatefulRequest($request, $session, $next);
        }

        return parent::handleStatefulRequest($request, $session, fn () => $this->compare($request, $session, $next)[0]);
    }

    private function onlyRead(Request $request, Session $session, Closure $next): mixed
    {
        $request->setLaravelSession($this->startSession($request, $session));
        if (AuthRoute::isInternal($request)) { // Tidewire has checked the page's origin.
            $request->headers->set('X-CSRF-TOKEN', $session->token());
        }

        return $next($request);
    }

    private function refetch(Request $request, Session $session, Closure $next): Response
    {
        $request->setLaravelSession($this->startSession($request, $session));
        $id = $session->getId();
        $flash = Flash::hide($session);
        [$response, $change] = $this->compare($request, $session, $next);
        $keptMessages = Refresh::is($request) ? [] : $flash->added();
        $flash->restore($keptMessages);
        $isSaved = match (true) {
            $session->getId() !== $id => true,
            Refresh::is($request) => $change->hasAny() && $change->isSavedByRefresh(Refresh::bodyOf($request, $response)),
            default => $keptMessages || $change->hasAny(),
        };
        if ($isSaved) {
            $this->addCookieToResponse($response, $session);
            $this->saveSession($request);
        } elseif (filled($request->cookie('XSRF-TOKEN'))) { // The browser keeps the token that is stored.
            $response->headers->removeCookie('XSRF-TOKEN', config('session.path'), config('session.domain'));
        }

        return $response;
    }

    /** Returns the application's response and its change of the session, which the trace gets too. */
    private function compare(Request $request, Session $session, Closure $next): array
    {
        $snapshot = fn () => SessionChange::snapshot(Arr::except($session->all(), [...Flash::keysIn($session), '_flash', '_previous']));
        $before = $snapshot();
        $response = $next($request);
        $change = new SessionChange($before, $snapshot(), $request->getRequestUri(), Refresh::is($request));
        if (Trace::current()) {
            Trace::current()->sessionChange = $change;
        }

        return [$response, $change];
    }

    /** A request that acts is never a refetch, or a client could discard its count of failed attempts. */
    private function isRefetch(Request $request): bool
    {
        $isRead = $request->isMethod('GET') || $this->isLivewireRefresh($request);

        return $isRead && $request->hasHeader('Tidewire-Live') && (Settings::isOn() || Refresh::isByHelper($request));
    }

    private function isLivewireRefresh(Request $request): bool
    {
        if (! $request->routeIs('*livewire.update')) {
            return false;
        }
        foreach (collect($request->input('components')) as $component) {
            $methods = data_get($component, 'calls.*.method') ?? [];
            if (! empty($component['updates']) || array_diff($methods, ['$refresh', '$commit'])) {
                return false;
            }
        }

        return true;
    }
}
