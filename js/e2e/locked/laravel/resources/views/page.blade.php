<!doctype html>
<html>
<head><title>Tasks</title></head>
<body>
  <ul>@foreach ($tasks as $task) <li>{{ $task->title }}</li> @endforeach</ul>
</body>
</html>
