<?php

namespace Tidewire;

use Illuminate\Contracts\Http\Kernel;
use Illuminate\Cookie\CookieValuePrefix;
use Illuminate\Cookie\Middleware\EncryptCookies;
use Illuminate\Http\Request;
use Illuminate\Support\Facades\{Crypt, Facade};
use Symfony\Component\HttpFoundation\Response;

/** The application's own route for Echo, which gets an internal request in place of the browser's. */
class AuthRoute
{
    /** Returns the answer for Tidewire on whether a session may use a private or presence channel. */
    public static function ask(Request $outer, string $channel, string $sessionId): array
    {
        $request = self::requestFor($outer, $channel, $sessionId);
        $response = self::dispatch($outer, $request);
        $status = $response->getStatusCode();
        if ($status === 429 || $response->isServerError()) {
            // An answer without a decision allows nothing new, and Tidewire asks again.
            logger()->warning("Tidewire: {$request->path()} has responded with $status for $channel.");

            return [];
        }
        if (! $request->route() && in_array($status, [404, 405], true)) {
            $fix = 'Call Broadcast::routes(), or set tidewire.auth_endpoint.';

            return ['refuse' => 'NO_AUTH_ROUTE', 'message' => "Laravel has no route {$request->path()}. $fix"];
        }
        // A middleware may turn a user away with a page whose status is 200.
        $body = json_decode((string) $response->getContent(), true);
        if (! $response->isSuccessful() || ! isset($body['channel_data'])) {
            return ['refuse' => 'FORBIDDEN'];
        }
        $answer = ['allow' => ['subscribe', 'publish'], 'for' => '10s']; // The cache serves whispers.
        if (str_starts_with($channel, 'presence-')) {
            $answer['allow'][] = 'presence';
            $answer['presenceData'] = json_decode($response->getContent())->channel_data; // {} stays an object.
        }

        return $answer;
    }

    /** Reports whether a request is such an internal one. No client can set an attribute. */
    public static function isInternal(Request $request): bool
    {
        return $request->attributes->has(self::class);
    }

    /** The request has only the session's cookie. A "remember me" cookie would outlast a logout. */
    private static function requestFor(Request $outer, string $channel, string $sessionId): Request
    {
        $name = config('session.cookie');
        $cookie = $sessionId;
        if (! app(EncryptCookies::class)->isDisabled($name)) {
            $cookie = Crypt::encrypt(CookieValuePrefix::create($name, Crypt::getKey()).$sessionId, EncryptCookies::serialized($name));
        }
        $origin = $outer->getSchemeAndHttpHost();
        $url = $origin.'/'.ltrim(config('tidewire.auth_endpoint', 'broadcasting/auth'), '/');
        // Sanctum reads the session only for requests from the application's own pages.
        $server = ['HTTP_ACCEPT' => 'application/json', 'HTTP_REFERER' => "$origin/", 'REMOTE_ADDR' => $outer->ip()];
        $request = Request::create($url, 'POST', ['channel_name' => $channel], [$name => $cookie], server: $server);
        $request->attributes->set(self::class, true);

        return $request;
    }

    private static function dispatch(Request $outer, Request $request): Response
    {
        try {
            return app(Kernel::class)->handle($request);
        } finally {
            app()->instance('request', $outer);
            Facade::clearResolvedInstance('request');
        }
    }
}
