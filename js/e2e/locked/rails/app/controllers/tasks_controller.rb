# frozen_string_literal: true

# TasksController adds a task with a Turbo Stream, and renames one with a redirect.
class TasksController < ActionController::Base
  layout 'application'

  def index
    @tasks = Task.order(:id)
  end

  def create
    @task = Task.create!(task_params)
    render layout: false
  end

  def cards = index

  # Adds a task, and shows its form in place of its card.
  def draft
    @task = Task.create!(title: 'Untitled')
    render layout: false
  end

  def edit
    @task = Task.find(params[:id])
  end

  def rich = edit

  def update
    @task = Task.find(params[:id])
    @task.update!(task_params)
    redirect_to tasks_path, notice: 'Task was updated.', status: :see_other
  rescue ActiveRecord::StaleObjectError
    flash.now[:alert] = 'Someone else has changed this task.'
    render :edit, formats: :html, status: :conflict
  end

  private

  def task_params = params.require(:task).permit(:title, :lock_version)
end
