<!doctype html>
<title>Tasks</title>
<h1>Tasks of {{ auth()->user()->name ?? 'nobody' }}</h1>
<main>{!! $html ?? '' !!}</main>
<script type="module" src="/app.js"></script>
