<?php

// This prints a page, which it requests as Laravel's TestCase does.
putenv('APP_ENV=testing');

$kernel = require __DIR__.'/application.php';
echo $kernel->handle(Illuminate\Http\Request::create('/page/plain?v=1'))->getContent();
