<?php

namespace Tidewire;

use Illuminate\Http\Request;
use Symfony\Component\HttpFoundation\Response;

/** Keeps the response to a refresh from taking a user away from a page, which may have unsent text. */
class Refresh
{
    /** The value of Tidewire-Live from the helpers for Blade, Livewire and Inertia. */
    private const VIEW = 'view';

    /** Reports whether a helper has sent a request. The helpers poll even while the adapter is off. */
    public static function isByHelper(Request $request): bool
    {
        return $request->header('Tidewire-Live') === self::VIEW;
    }

    /** Reports whether the script or a helper has sent a request. Any other may be the user's own. */
    public static function is(Request $request): bool
    {
        return in_array($request->header('Tidewire-Live'), [Page::REFRESH, self::VIEW], true);
    }

    /** Returns the text that the response to a refresh shows. */
    public static function bodyOf(Request $request, Response $response): string
    {
        // Livewire and Inertia answer with JSON, in which PHP escapes slashes.
        return self::isByHelper($request) ? str_replace('\/', '/', (string) $response->getContent()) : Page::in($response)?->html ?? '';
    }

    public static function stayOnPage(Request $request, Response $response): void
    {
        $live = $request->header('Tidewire-Live');
        $isRedirect = $response->isRedirection() && $response->getStatusCode() !== 304;
        if ($isRedirect && self::is($request)) {
            // Livewire would take status 204 for a success, and fail to read it.
            $response->setStatusCode($live === self::VIEW ? 409 : 204);
            $response->headers->remove('Location');
            $response->headers->add(['Tidewire-Redirect' => '1', 'Cache-Control' => 'no-store']);
            $response->prepare($request);
        }
        if ($live === self::VIEW && ! $response->isSuccessful()) {
            // With these, Inertia would show a page for the error, or load another at once.
            foreach (['X-Inertia', 'X-Inertia-Location', 'X-Inertia-Redirect'] as $name) {
                $response->headers->remove($name);
            }
        }
    }
}
