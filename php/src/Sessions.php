<?php

namespace Tidewire;

use Closure;
use Illuminate\Contracts\Session\Session;
use Illuminate\Http\Request;
use Illuminate\Session\Middleware\StartSession;

/** Saving renews a session and ages its flash data, so requests that no user has made only read it. */
class Sessions extends StartSession
{
    protected function handleStatefulRequest(Request $request, $session, Closure $next): mixed
    {
        $session->setRequestOnHandler($request);
        if (! $this->onlyReads($request, $session)) {
            return parent::handleStatefulRequest($request, $session, $next);
        }
        $request->setLaravelSession($this->startSession($request, $session));
        if (AuthRoute::isInternal($request)) { // Tidewire has checked the page's origin.
            $request->headers->set('X-CSRF-TOKEN', $session->token());
        }

        return $next($request);
    }

    private function onlyReads(Request $request, Session $session): bool
    {
        if ($request->routeIs('tidewire') || AuthRoute::isInternal($request)) {
            return true;
        }

        // The refetch of an expired session may end at a login form, which needs a new one.
        return $this->isRefetch($request) && $session->getHandler()->read($session->getId());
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
