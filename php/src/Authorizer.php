<?php

namespace Tidewire;

use Illuminate\Auth\Access\AuthorizationException;
use Illuminate\Database\Eloquent\ModelNotFoundException;
use Illuminate\Http\Request;
use Illuminate\Support\Facades\{Auth, Broadcast};
use Symfony\Component\HttpKernel\Exception\HttpException;

/** The signed route, at which Tidewire asks who has a session and who may use a channel. */
class Authorizer
{
    public function __invoke(Request $request): array
    {
        abort_unless($this->isSigned($request), 401, 'The signature does not match TIDEWIRE_SECRET.');
        Auth::shouldUse(config('tidewire.guard', 'web'));
        $answer = fn ($question) => ['id' => $question['id']] + match ($question['type']) {
            'connect' => $this->connect($request),
            'subscribe' => $this->subscribe($question['channel'], $question['actor']['id'] ?? null),
            default => ['refuse' => 'UNSUPPORTED'],
        };

        return ['answers' => array_map($answer, json_decode($request->getContent(), true)['ask'])];
    }

    private function isSigned(Request $request): bool
    {
        $secret = (string) config('tidewire.secret');
        $key = str_starts_with($secret, 'whsec_') ? base64_decode(substr($secret, 6)) : $secret;
        $time = $request->header('Webhook-Timestamp');
        $expected = 'v1,'.base64_encode(hash_hmac('sha256', $request->header('Webhook-Id').".$time.".$request->getContent(), $key, true));
        $matches = array_filter(explode(' ', $request->header('Webhook-Signature', '')), fn ($one) => hash_equals($expected, $one));

        return strlen($key) >= 16 && abs(time() - (int) $time) <= 300 && $matches;
    }

    /**
     * Reads the user from the session alone. Tidewire repeats the cookies of the handshake, in which
     * a "remember me" cookie, or a session that is itself a cookie, would outlast a logout.
     */
    private function connect(Request $request): array
    {
        if (config('session.driver') === 'cookie') {
            return ['refuse' => 'SESSION_DRIVER_IS_COOKIE'];
        }
        $id = $request->session()->get(Auth::guard()->getName());
        $user = $id === null ? null : Auth::getProvider()->retrieveById($id);
        // logoutOtherDevices leaves the other sessions stored, with an outdated hash of the password.
        $stored = $request->session()->get('password_hash_'.Auth::getDefaultDriver());
        $hash = (string) $user?->getAuthPassword();
        $current = method_exists(Auth::guard(), 'hashPasswordForCookie') ? [$hash, Auth::hashPasswordForCookie($hash)] : [$hash];

        return $user && (! $stored || in_array($stored, $current, true)) ? ['actor' => ['id' => (string) $id]] : ['refuse' => 'UNAUTHENTICATED'];
    }

    private function subscribe(string $channel, ?string $id): array
    {
        if (! preg_match('/^(private|presence)-/', $channel, $kind)) {
            return ['allow' => ['subscribe'], 'for' => '10m'];
        }
        Auth::forgetGuards(); // One request asks about several users.
        $user = $id === null ? null : Auth::getProvider()->retrieveById($id);
        if (! $user) {
            return ['refuse' => 'UNAUTHENTICATED'];
        }
        Auth::setUser($user);
        $request = Request::create('/', 'POST', ['channel_name' => $channel])->setUserResolver(Auth::userResolver());
        try {
            $result = Broadcast::driver('tidewire')->auth($request);
        } catch (HttpException|AuthorizationException|ModelNotFoundException) {
            return ['refuse' => 'FORBIDDEN'];
        }
        $presence = $kind[1] === 'presence' ? ['allow' => ['subscribe', 'publish', 'presence'], 'presenceData' => $result] : [];

        return $presence + ['allow' => ['subscribe', 'publish'], 'for' => '10s']; // The cache serves whispers.
    }
}
