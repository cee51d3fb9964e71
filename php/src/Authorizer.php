<?php

namespace Tidewire;

use Illuminate\Contracts\Auth\Authenticatable;
use Illuminate\Http\Request;
use Illuminate\Support\Facades\{Auth, Crypt};
use Illuminate\Support\Str;

/** The signed route, at which Tidewire asks who has a session and who may use a channel. */
class Authorizer
{
    private const MIN_KEY_BYTES = 16;
    private const MAX_AGE_SECONDS = 300;

    public function __invoke(Request $request): array
    {
        abort_unless($this->isSigned($request), 401, 'The signature does not match TIDEWIRE_SECRET.');
        Auth::shouldUse(config('tidewire.guard', 'web'));
        $questions = json_decode($request->getContent(), true)['ask'];
        // Middleware leaves state behind, such as the current tenant, which must not decide for the
        // next user. After this status, Tidewire sends each half of the questions again.
        abort_if(count(array_filter($questions, [$this, 'isAboutPrivateChannel'])) > 1, 413);
        $answers = [];
        foreach ($questions as $question) {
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
            'subscribe' => $this->subscribe($request, $question),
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
        $user = $id === null ? null : Auth::getProvider()->retrieveById($id);
        if (! $user || $this->hasOutdatedPassword($request, $user)) {
            return ['refuse' => 'UNAUTHENTICATED'];
        }
        // Questions about channels have no cookies, but they have the claims. Operators can read those.
        $claims = ['session_id' => Crypt::encryptString($request->session()->getId())];

        return ['actor' => ['id' => (string) $id, 'claims' => $claims]];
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

    private function isAboutPrivateChannel(array $question): bool
    {
        return Str::startsWith($question['channel'] ?? '', ['private-', 'presence-']);
    }

    private function subscribe(Request $request, array $question): array
    {
        if (! $this->isAboutPrivateChannel($question)) {
            return ['allow' => ['subscribe'], 'for' => '10m'];
        }
        $claim = $question['actor']['claims']['session_id'] ?? '';
        $sessionId = rescue(fn () => Crypt::decryptString($claim), report: false);
        if (! $sessionId) {
            return ['refuse' => 'UNAUTHENTICATED'];
        }

        return AuthRoute::ask($request, $question['channel'], $sessionId);
    }
}
