<?php

use Illuminate\Support\Facades\Broadcast;

Broadcast::channel('App.Models.User.{id}', fn ($user, $id) => (int) $user->id === (int) $id);
Broadcast::channel('team.{id}', fn ($user, $id) => $user->isIn($id) ? ['name' => auth()->user()->name] : false);
Broadcast::channel('admins', fn ($admin) => true, ['guards' => ['admin']]);
Broadcast::channel('tenant.{name}', fn ($user, $name) => session('tenant') === $name);
Broadcast::channel('cookies', fn () => array_keys(request()->cookie()) === ['laravel_session']);
