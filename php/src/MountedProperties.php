<?php

namespace Tidewire;

use Illuminate\Database\Eloquent\Collection as Models;
use Illuminate\Support\Collection;
use Livewire\Livewire;
use WeakMap;

/**
 * Tells the browser which properties of a Livewire component its mount method may have read from
 * the database. A refresh keeps their values, so the helper names them in the console. Running that
 * method again would repeat its actions, and reset what the user has changed.
 */
class MountedProperties
{
    /** The key in a snapshot's memo. */
    private const MEMO = 'tidewireMounted';

    /** The names of those properties, by component. */
    private WeakMap $names;
    /** The parameters of the component that is being mounted. */
    private array $params = [];
    /** The trace's count when that began. It is null while no component is being mounted. */
    private ?int $countBefore = null;

    public function __construct()
    {
        $this->names = new WeakMap;
    }

    public function listen(): void
    {
        Livewire::listen('pre-mount', fn ($name, $params) => $this->begin($params));
        Livewire::listen('render', fn ($component) => $this->end($component));
        Livewire::listen('hydrate', function ($component, $memo): void {
            $this->countBefore = null;
            $this->names[$component] = $memo[self::MEMO] ?? [];
            // A lazy component is mounted in its second request, and has its parameters already.
            if (($memo['lazyLoaded'] ?? null) === false) {
                $this->begin(array_filter($component->all()));
            }
        });
        Livewire::listen('dehydrate', function ($component, $context): void {
            if (! empty($this->names[$component])) {
                $context->addMemo(self::MEMO, $this->names[$component]);
            }
        });
    }

    private function begin(array $params): void
    {
        $this->params = $params;
        $this->countBefore = Trace::current()?->count;
    }

    private function end(object $component): void
    {
        $hasRead = $this->countBefore !== null && Trace::current()?->count > $this->countBefore;
        if ($hasRead) {
            $defaults = get_class_vars($component::class);
            $mayBeRead = fn ($value, $name) => $this->mayBeRead($name, $value, $defaults[$name] ?? null);
            $this->names[$component] = collect($component->all())->filter($mayBeRead)->keys()->all();
        }
        $this->params = [];
        $this->countBefore = null;
    }

    /** Livewire reads a model again in each request, and the helper recognizes collections of them. */
    private function mayBeRead(string $name, mixed $value, mixed $default): bool
    {
        $isKey = preg_match('/(^id|_id|Id)$/', $name) === 1;
        if ($isKey || array_key_exists($name, $this->params) || $value instanceof Models) {
            return false;
        }
        if (is_object($value)) {
            return $value instanceof Collection || $value instanceof \stdClass;
        }

        return $value === [] || $value !== $default;
    }
}
