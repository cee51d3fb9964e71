<?php

// PHP's own server runs this for each request. Laravel finds its root by the path of this script.
$_SERVER['SCRIPT_NAME'] = $_SERVER['PHP_SELF'] = getenv('FIXTURE_ROOT').'/index.php';
$_SERVER['SCRIPT_FILENAME'] = __FILE__;

$kernel = require __DIR__.'/application.php';
Illuminate\Http\Request::setTrustedProxies(['127.0.0.1'], Illuminate\Http\Request::HEADER_X_FORWARDED_PREFIX);
$request = Illuminate\Http\Request::capture();
$kernel->terminate($request, $kernel->handle($request)->send());
