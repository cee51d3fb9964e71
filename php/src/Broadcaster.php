<?php

namespace Tidewire;

use Illuminate\Broadcasting\Broadcasters\UsePusherChannelConventions;
use Illuminate\Support\Arr;

/** The broadcasting driver. Its untyped parameters are those of Laravel's interface. */
class Broadcaster extends \Illuminate\Broadcasting\Broadcasters\Broadcaster
{
    use UsePusherChannelConventions;

    /** Returns a response with the result of the callback in routes/channels.php, or throws. */
    public function auth($request): mixed
    {
        $name = $this->normalizeChannelName((string) $request->channel_name);
        abort_unless((bool) $this->retrieveUser($request, $name), 403);

        return $this->verifyUserCanAccessChannel($request, $name);
    }

    public function validAuthenticationResponse($request, $result): mixed
    {
        return ['channel_data' => $result];
    }

    public function broadcast(array $channels, $event, array $payload = []): void
    {
        $data = ['event' => $event, 'data' => Arr::except($payload, 'socket'), 'socket' => $payload['socket'] ?? null];
        $messages = [];
        foreach ($this->formatChannels($channels) as $name) {
            $messages[] = ['channel' => $name, 'data' => $data];
        }
        $publish = fn () => Tidewire::post('messages', json_encode(['messages' => $messages], JSON_THROW_ON_ERROR));
        // A failure is only reported during a request. A queue's job fails, and can be retried.
        if (Trace::current()) {
            rescue($publish);
        } else {
            $publish();
        }
    }
}
