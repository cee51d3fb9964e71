<?php

namespace Tidewire;

use Illuminate\Auth\Access\AuthorizationException;
use Illuminate\Contracts\Auth\Authenticatable;
use Illuminate\Database\Eloquent\ModelNotFoundException;
use Illuminate\Http\Request;
use Illuminate\Support\Facades\{Auth, Broadcast};
use Symfony\Component\HttpKernel\Exception\HttpException;

/** The signed route, at which Tidewire asks who has a session and who may use a channel. */
class Authorizer
{
    private const MIN_KEY_BYTES = 16;
    private const MAX_AGE_SECONDS = 300;

    public function __invoke(Request $request): array
    {
        abort_unless($this->isSigned($request), 401, 'The signature does not match TIDEWIRE_SECRET.');
        Auth::shouldUse(config('tidewire.guard', 'web'));
        $answers = [];
        foreach (json_decode($request->getContent(), true)['ask'] as $question) {
            $answers[] = ['id' => $question['id']] + $this->answer($request, $question);
        }

        return ['answers' => $answers];
    }

    private function isSigned(Request $request): bool
    {
        $secret = (string) config('tidewire.secret');
        $key = str_starts_with($secret, 'whsec_') ? base64_decode(substr($secret, 6)) : $secret;
        $time = $request->header('Webhook-Timestamp');
        if (strlen($key) < self::MIN_KEY_BYTES || abs(time() - (int) $time) > self::MAX_AGE_SECONDS) {
            return false;
        }
        $signed = implode('.', [$request->header('Webhook-Id'), $time, $request->getContent()]);
        $expected = 'v1,'.base64_encode(hash_hmac('sha256', $signed, $key, true));
        $signatures = explode(' ', $request->header('Webhook-Signature', ''));

        return collect($signatures)->contains(fn (string $signature) => hash_equals($expected, $signature));
    }

    private function answer(Request $request, array $question): array
    {
        return match ($question['type']) {
            'connect' => $this->connect($request),
            'subscribe' => $this->subscribe($question['channel'], $question['actor']['id'] ?? null),
            default => ['refuse' => 'UNSUPPORTED'],
        };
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
        $user = $this->findUser($id);
        if (! $user || $this->hasOutdatedPassword($request, $user)) {
            return ['refuse' => 'UNAUTHENTICATED'];
        }

        return ['actor' => ['id' => (string) $id]];
    }

    /** Recognizes the sessions that logoutOtherDevices has ended, which stay stored with the old hash. */
    private function hasOutdatedPassword(Request $request, Authenticatable $user): bool
    {
        $stored = $request->session()->get('password_hash_'.Auth::getDefaultDriver());
        $hash = (string) $user->getAuthPassword();
        $current = [$hash];
        if (method_exists(Auth::guard(), 'hashPasswordForCookie')) {
            $current[] = Auth::hashPasswordForCookie($hash);
        }

        return $stored && ! in_array($stored, $current, true);
    }

    private function subscribe(string $channel, ?string $id): array
    {
        $isPresence = str_starts_with($channel, 'presence-');
        if (! $isPresence && ! str_starts_with($channel, 'private-')) {
            return ['allow' => ['subscribe'], 'for' => '10m'];
        }
        Auth::forgetGuards(); // One request asks about several users.
        $user = $this->findUser($id);
        if (! $user) {
            return ['refuse' => 'UNAUTHENTICATED'];
        }
        try {
            $result = $this->runChannelCallback($channel, $user);
        } catch (HttpException|AuthorizationException|ModelNotFoundException) {
            return ['refuse' => 'FORBIDDEN'];
        }
        $answer = ['allow' => ['subscribe', 'publish'], 'for' => '10s']; // The cache serves whispers.
        if ($isPresence) {
            $answer['allow'][] = 'presence';
            $answer['presenceData'] = $result;
        }

        return $answer;
    }

    /** Returns what routes/channels.php answers for a user, or throws if it refuses. */
    private function runChannelCallback(string $channel, Authenticatable $user): mixed
    {
        Auth::setUser($user);
        $request = Request::create('/', 'POST', ['channel_name' => $channel]);
        $request->setUserResolver(Auth::userResolver());

        return Broadcast::driver('tidewire')->auth($request);
    }

    private function findUser(mixed $id): ?Authenticatable
    {
        return $id === null ? null : Auth::getProvider()->retrieveById($id);
    }
}
