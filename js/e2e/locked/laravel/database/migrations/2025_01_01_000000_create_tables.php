<?php

use Illuminate\Support\Facades\{DB, Schema};

return new class extends Illuminate\Database\Migrations\Migration
{
    public function up(): void
    {
        Schema::create('users', fn ($t) => [$t->id(), $t->string('name'), $t->string('password'), $t->rememberToken()]);
        Schema::create('teams', fn ($t) => [$t->id(), $t->string('name')]);
        Schema::create('team_user', fn ($t) => [
            $t->foreignId('team_id')->constrained(), $t->foreignId('user_id')->constrained(), $t->primary(['team_id', 'user_id']),
        ]);
        Schema::create('tasks', fn ($t) => [$t->id(), $t->foreignId('team_id')->constrained(), $t->string('title'), $t->timestamps()]);
        Schema::create('sessions', fn ($t) => [
            $t->string('id')->primary(), $t->foreignId('user_id')->nullable(), $t->string('ip_address')->nullable(),
            $t->text('user_agent')->nullable(), $t->text('payload'), $t->integer('last_activity'),
        ]);
        Schema::create('cache', fn ($t) => [$t->string('key')->primary(), $t->text('value'), $t->integer('expiration')]);
        Schema::create('jobs', fn ($t) => [
            $t->id(), $t->string('queue'), $t->text('payload'), $t->integer('attempts'),
            $t->integer('reserved_at')->nullable(), $t->integer('available_at'), $t->integer('created_at'),
        ]);
        $password = password_hash('password', PASSWORD_BCRYPT, ['cost' => 4]);
        DB::table('users')->insert([['name' => 'ann', 'password' => $password], ['name' => 'bob', 'password' => $password]]);
        DB::table('teams')->insert([['name' => 'ours'], ['name' => 'theirs']]);
        DB::table('team_user')->insert([['team_id' => 1, 'user_id' => 1], ['team_id' => 1, 'user_id' => 2]]);
    }
};
