<?php

namespace Tidewire;

/** A ticket. A page that has written may have a second one, with which it only shows its notice. */
class Answer
{
    public function __construct(public string $ticket, public ?string $watch = null)
    {
    }

    /** Reports whether the ticket is one to which a page subscribes. */
    public function isIssued(): bool
    {
        return ! in_array($this->ticket, [Tickets::NONE, Tickets::PAUSED], true);
    }
}
