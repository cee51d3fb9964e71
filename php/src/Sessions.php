<?php

namespace Tidewire;

use Illuminate\Http\Request;
use Illuminate\Session\Middleware\StartSession;

/** Saving renews a session and ages its flash data, so requests that no user has made only read it. */
class Sessions extends StartSession
{
    protected function handleStatefulRequest(Request $request, $session, \Closure $next)
    {
        $session->setRequestOnHandler($request);
        // The refetch of an expired session may end at a login form, which needs a new one.
        $onlyReads = $request->routeIs('tidewire') || ($this->isRefetch($request) && $session->getHandler()->read($session->getId()));
        if (! $onlyReads) {
            return parent::handleStatefulRequest($request, $session, $next);
        }
        $request->setLaravelSession($this->startSession($request, $session));

        return $next($request);
    }

    /** A request that acts is never a refetch, or a client could discard its count of failed attempts. */
    private function isRefetch(Request $request): bool
    {
        $acts = fn ($component) => ! empty($component['updates']) || array_diff(data_get($component, 'calls.*.method') ?? [], ['$refresh']);
        $isRefresh = $request->routeIs('*livewire.update') && ! collect($request->input('components'))->contains($acts);

        return $request->hasHeader('Tidewire-Live') && ($request->isMethod('GET') || $isRefresh);
    }
}
