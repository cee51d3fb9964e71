<?php

namespace App {
    use Illuminate\Support\Facades\{Artisan, Auth, Broadcast, Route};

    class Kernel extends \Illuminate\Foundation\Http\Kernel
    {
        protected $middlewareGroups = ['web' => [
            \Illuminate\Cookie\Middleware\EncryptCookies::class,
            \Illuminate\Cookie\Middleware\AddQueuedCookiesToResponse::class,
            \Illuminate\Session\Middleware\StartSession::class,
            \Illuminate\Session\Middleware\AuthenticateSession::class,
            \Illuminate\Routing\Middleware\ThrottleRequests::class.':10000',
            Moderation::class,
        ]];
    }

    /** Turns users away in the way that the test has put into the cache. */
    class Moderation
    {
        public function handle($request, $next)
        {
            return match (cache('moderation.'.Auth::id())) {
                null => $next($request),
                'abort' => abort(403),
                'page' => response('You are suspended.'),
                'logout' => tap(redirect('/'), fn () => Auth::logout()),
                'throttle' => abort(429),
            };
        }
    }

    class Provider extends \Illuminate\Foundation\Support\Providers\RouteServiceProvider
    {
        public function boot()
        {
            $this->routes(fn () => Route::middleware('web')->group(base_path('routes/web.php')));
            Broadcast::routes();
            require base_path('routes/channels.php');
            // The test runs its PHP through this command.
            Artisan::command('evaluate {code}', function ($code) {
                echo json_encode(eval("$code;"));
            });
        }
    }

    /** Imitates Inertia's server half. */
    class Inertia
    {
        public static function render(string $component, array $props)
        {
            $page = ['component' => $component, 'props' => $props + ['errors' => []], 'url' => request()->getRequestUri(), 'version' => ''];

            return request()->hasHeader('X-Inertia')
                ? response()->json($page, headers: ['X-Inertia' => 'true'])
                : view('layout', ['html' => '<ul id="inertia" data-page="'.e(json_encode($page)).'"></ul>']);
        }
    }

    class Reminder extends \Illuminate\Notifications\Notification
    {
        public function via()
        {
            return ['broadcast'];
        }

        public function toArray()
        {
            return ['text' => 'due'];
        }
    }
}

namespace App\Models {
    class User extends \Illuminate\Foundation\Auth\User
    {
        use \Illuminate\Notifications\Notifiable;

        public $timestamps = false;

        public function isIn($team): bool
        {
            return \DB::table('team_user')->where(['team_id' => $team, 'user_id' => $this->id])->exists();
        }
    }

    class Task extends \Illuminate\Database\Eloquent\Model
    {
        use \Illuminate\Database\Eloquent\BroadcastsEvents;

        protected $guarded = [];

        public function broadcastOn($event)
        {
            return [new \Illuminate\Broadcasting\PrivateChannel("team.$this->team_id")];
        }
    }
}

namespace App\Events {
    class Said implements \Illuminate\Contracts\Broadcasting\ShouldBroadcastNow
    {
        use \Illuminate\Broadcasting\InteractsWithSockets;

        public function __construct(private string $channel, public string $text)
        {
        }

        public function broadcastOn()
        {
            return [$this->channel];
        }
    }
}
