<?php

namespace Tidewire;

use Illuminate\Http\Request;

/** The name of a request in Tidewire's console: a template such as /tasks/{task}, or a path. */
class Route
{
    private function __construct(public string $name, public bool $isTemplate)
    {
    }

    public static function of(Request $request): self
    {
        if (! $request->routeIs('*livewire.update')) {
            $template = $request->route()?->uri();

            return new self('/'.ltrim($template ?? $request->path(), '/'), isTemplate: $template !== null);
        }
        // All of Livewire's updates have one route, so they get their components' names. The client sends those.
        $nameOf = fn (array $component) => data_get(json_decode($component['snapshot']), 'memo.name');
        $names = rescue(fn () => collect($request->input('components'))->map($nameOf)->unique()->implode(','), '', false);

        return new self('/livewire/'.str_replace('::', '.', $names ?: 'update'), isTemplate: false);
    }
}
