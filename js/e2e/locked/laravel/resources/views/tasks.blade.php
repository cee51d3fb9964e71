<ul id="tasks">
  @foreach ($tasks as $task) <li>{{ $task->title }}</li> @endforeach
</ul>
