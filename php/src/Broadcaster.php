<?php

namespace Tidewire;

use Illuminate\Broadcasting\Broadcasters\UsePusherChannelConventions;

class Broadcaster extends \Illuminate\Broadcasting\Broadcasters\Broadcaster
{
    use UsePusherChannelConventions;

    /** Returns the result of the callback in routes/channels.php, or throws. */
    public function auth($request)
    {
        $name = $this->normalizeChannelName((string) $request->channel_name);
        abort_unless((bool) $this->retrieveUser($request, $name), 403);

        return $this->verifyUserCanAccessChannel($request, $name);
    }

    public function validAuthenticationResponse($request, $result)
    {
        return $result;
    }

    public function broadcast(array $channels, $event, array $payload = [])
    {
        $data = ['event' => $event, 'data' => array_diff_key($payload, ['socket' => 0]), 'socket' => $payload['socket'] ?? null];
        $messages = array_map(fn ($name) => ['channel' => $name, 'data' => $data], array_values($this->formatChannels($channels)));
        $publish = fn () => Tidewire::post('messages', json_encode(['messages' => $messages], JSON_THROW_ON_ERROR));
        // A failure is only reported during a request. A queue's job fails, and can be retried.
        Trace::current() ? rescue($publish) : $publish();
    }
}
