<?php

namespace Tidewire;

use Illuminate\Http\Request;
use Illuminate\Support\Str;

/** Interprets the settings below the key "tidewire". */
class Settings
{
    /** Reports whether requests are recorded and get tickets. Echo's channels do not depend on that. */
    public static function isOn(): bool
    {
        return self::isEnabled() && self::hasKey();
    }

    public static function isEnabled(): bool
    {
        $value = config('tidewire.enabled');

        return match ($value) {
            null, '' => ! app()->runningUnitTests(), // Tidewire does not follow the database of tests.
            true, 1, '1', 'true' => true,
            false, 0, '0', 'false' => false,
            default => throw new \InvalidArgumentException(
                'TIDEWIRE_ENABLED is '.json_encode($value).', but must be 1, true, 0 or false'
            ),
        };
    }

    public static function hasKey(): bool
    {
        return filled(config('tidewire.key'));
    }

    /** Reports whether a setting with prefixes of paths, such as "skip", lists a request. */
    public static function lists(string $setting, Request $request): bool
    {
        $prefixes = array_map(fn (string $prefix) => Str::start($prefix, '/'), (array) config("tidewire.$setting"));

        return Str::startsWith(rawurldecode($request->getPathInfo()), $prefixes);
    }
}
