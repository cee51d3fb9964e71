<?php

namespace Tidewire;

use Illuminate\Contracts\Session\Session;

/** A session's stored flash messages, while a live request must neither see nor age them. */
class Flash
{
    /** This key is gone if the request has emptied its session. */
    private const MARK = '_flash.tidewire';

    private function __construct(private Session $session, private array $messages)
    {
    }

    /** Returns the keys of a session's flash messages. */
    public static function keysIn(Session $session): array
    {
        return [...$session->get('_flash.old', []), ...$session->get('_flash.new', [])];
    }

    /** Takes the messages out of a session. */
    public static function hide(Session $session): self
    {
        $messages = [];
        foreach (self::keysIn($session) as $key) {
            $messages[$key] = $session->get($key);
        }
        $session->forget(array_keys($messages));
        $session->put(['_flash.old' => [], '_flash.new' => [], self::MARK => true]);

        return new self($session, $messages);
    }

    /** Returns the keys of the messages that the request has added for the next one. */
    public function added(): array
    {
        return $this->session->get('_flash.new', []);
    }

    /** Puts the messages back as new ones, which outlast the saving. Of the request's own, only $kept stay. */
    public function restore(array $kept): void
    {
        $this->session->forget(array_diff(self::keysIn($this->session), $kept));
        $messages = $this->session->pull(self::MARK) ? $this->messages : [];
        $messages = array_filter($messages, fn ($key) => ! $this->session->exists($key), ARRAY_FILTER_USE_KEY);
        $this->session->put($messages);
        $this->session->put(['_flash.old' => [], '_flash.new' => [...array_keys($messages), ...$kept]]);
    }
}
