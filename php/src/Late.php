<?php

namespace Tidewire;

use Illuminate\Database\Events\QueryExecuted;

/**
 * What a request does after it has got its ticket. Each route has a note of that, which counts as
 * part of its later requests. The note has the writes by form, and the effect under the key EFFECT.
 * Each is a pair of the value and the time of its end.
 */
class Late
{
    private const LIFE_SECONDS = 300;
    private const MAX_ROUTES = 500;
    private const MAX_WRITES = 20;
    private const MAX_WRITE_BYTES = 10_000;
    private const EFFECT = 'effect';

    private Trace $trace;
    private bool $isSent = false;
    private int $published = 0; // How many actions the note has got from this request.

    /** $early is the trace up to the ticket. $pageTicket is null unless a page subscribes with it. */
    private function __construct(private Route $route, private Trace $early, private ?string $pageTicket)
    {
        $this->trace = new Trace;
    }

    /** Records from now until the process ends or its next request begins. */
    public static function begin(Route $route, Trace $early, ?string $pageTicket): void
    {
        app()->instance(self::class, new self($route, $early, $pageTicket));
    }

    public static function current(): ?self
    {
        return app()->bound(self::class) ? app(self::class) : null;
    }

    /** Adds what a route has lately done to the trace of one of its requests. */
    public static function attach(Route $route, Trace $trace): void
    {
        $note = Notes::get(self::noteOf($route));
        $actions = self::unexpired($note);
        if ($note && ! $actions) {
            Notes::forget(self::noteOf($route));
        }
        foreach ($actions as $key => [$value]) {
            $key === self::EFFECT ? $trace->addEffect($value) : $trace->addWrite($key, $value);
        }
    }

    public function record(QueryExecuted $query): void
    {
        if (Trace::isWrite($query->sql)) {
            $this->trace->record($query);
            $this->publish();
        }
    }

    public function addEffect(string $effect): void
    {
        $this->trace->addEffect($effect);
        $this->publish();
    }

    /** Notes that the response has left. From now on, each action is published at once, ahead of its signal. */
    public function responseSent(): void
    {
        $this->isSent = true;
        $this->publish();
    }

    private function publish(): void
    {
        $count = min(count($this->trace->writes), self::MAX_WRITES) + ($this->trace->effect === null ? 0 : 1);
        if (! $this->isSent || $count === $this->published) {
            return;
        }
        $this->published = $count;
        $this->remember();
        $lacking = $this->trace->actionsBeyond($this->early);
        if ($lacking && $this->pageTicket !== null) {
            Tickets::of($lacking, $this->route, isPage: true, lateTicket: $this->pageTicket);
        }
    }

    private function remember(): void
    {
        $endsAt = time() + self::LIFE_SECONDS;
        $pairOf = fn (string $json) => [strlen($json) > self::MAX_WRITE_BYTES ? Trace::UNKNOWN_WRITE : $json, $endsAt];
        $writes = array_map($pairOf, $this->trace->writes);
        $isNew = false;
        Notes::update(self::noteOf($this->route), function (array $note) use ($writes, $endsAt, &$isNew): array {
            $isNew = $note === [];
            $effect = $this->trace->effect === null ? $note[self::EFFECT] ?? null : [$this->trace->effect, $endsAt];
            unset($note[self::EFFECT]);
            $latest = array_slice(array_diff_key($note, $writes) + $writes, -self::MAX_WRITES);

            return $effect ? $latest + [self::EFFECT => $effect] : $latest;
        });
        if ($isNew) {
            Notes::keepLatest('late', self::MAX_ROUTES);
        }
    }

    private static function unexpired(array $note): array
    {
        return array_filter($note, fn (array $pair) => $pair[1] > time());
    }

    private static function noteOf(Route $route): string
    {
        return 'late-'.md5($route->name);
    }
}
