# frozen_string_literal: true

# ApplicationController has what the routes share.
class ApplicationController < ActionController::Base
  skip_forgery_protection

  private

  def number = params[:v].to_i
  def tasks = Task.where(team_id: number)
  def titles = tasks.pluck(:title)

  def page(texts = titles)
    "<!doctype html><html><head><title>Café</title></head><body><p>#{texts.join(',')}</p></body></html>"
  end

  def show(html = page) = render(body: html, content_type: 'text/html')
end

# Play is no controller, because that would rewrite Cache-Control.
module Play
  def self.call(env)
    request = ActionDispatch::Request.new(env)
    play = JSON.parse(Rails.root.join("#{request.params[:name]}.json").read)
    perform(play['statements'], play['effect'])
    headers = play['headers'].merge('Played-Referer' => request.referer || 'none')
    headers['Played-Session'] = exchange(request.session, play['session']) if play['session']
    status, headers, body = Rack::Response.new([play['body'].unpack1('m')], play['status'], headers).finish
    [status, headers, Rack::BodyProxy.new(body) { perform(play['late'], play['lateEffect']) }]
  end

  def self.perform(statements, effect)
    statements.each { |sql| Task.connection.execute(sql) }
    Notices.welcome.deliver_now if effect == 'mail'
    Reminder.perform_later if effect == 'job'
  end

  # Changes a session, and returns what it had as JSON.
  def self.exchange(session, changes)
    before = session.to_hash.select { |key, _| key.start_with?('play_') }.to_json
    changes.each { |key, value| value.nil? ? session.delete(key) : session[key] = value }
    before
  end
end

# TasksController has the routes for JSON.
class TasksController < ApplicationController
  def team
    headers['CDN-Cache-Control'] = 'max-age=60'
    render json: titles
  end

  def token = render(json: Task.where(token: params[:v]).pluck(:title))
  def list = render(json: Task.where(team_id: params[:v].split(',')).pluck(:title))
  def like = render(json: Task.where("title LIKE 'a%' AND team_id = ?", number).pluck(:title))
  def prepared = render(json: [Task.find_by(team_id: number).title])
  def plain = render(json: [])

  def many
    (1..number).each { |id| Task.where(id:).where.not(title: 'x' * params[:pad].to_i).pluck(:title) }
    render json: []
  end

  def with_status
    titles
    head number, location: ('/page/plain' if number == 302)
  end
end

# StreamsController runs its actions in other threads.
class StreamsController < ApplicationController
  include ActionController::Live

  def events
    titles
    headers['Content-Type'] = 'text/event-stream'
    headers['Last-Modified'] = Time.now.httpdate # Otherwise the ETag middleware of Rack 2 holds the stream.
    loop do
      response.stream.write("data: 1\n\n")
      sleep 0.05
    end
  rescue ActionController::Live::ClientDisconnected, IOError
    response.stream.close
  end

  def threaded = show
end

# PagesController has the routes for HTML.
class PagesController < ApplicationController
  def plain
    expires_in 60
    show
  end

  def gzip = show

  def etag
    headers['ETag'] = '"v1"'
    show
  end

  def seen
    tasks.update_all(last_seen_at: Time.current)
    show
  end

  def login
    flash[:notice] = 'Welcome'
    head :ok
  end

  def messages
    titles
    show page([flash[:notice]])
  end
end

# TrapsController has what is particular to Rails.
class TrapsController < ApplicationController
  content_security_policy(only: :policy) { |policy| policy.script_src :strict_dynamic }

  def policy = show
  def other = show(page(titles + OtherTask.ids))
  def replica = show(page(Replica.where(team_id: number).pluck(:title)))
  def async = show(page(tasks.then { |all| all.try(:load_async) || all }.tap { sleep 0.05 }.map(&:title)))

  def cached
    Task.reset_column_information
    2.times { titles }
    SolidCache::Entry.create!
    ActiveRecord::SessionStore::Session.create!(id: SecureRandom.rand(1 << 30))
    show
  end

  def enqueue
    SolidQueue::Job.create!
    show
  end

  def file
    path = Rails.root.join('page.html')
    path.write(page)
    send_file path, disposition: 'inline'
  end

  def endless
    html = page
    headers['Last-Modified'] = Time.now.httpdate
    self.content_type = 'text/html'
    self.response_body = Enumerator.produce { "#{html}\n".tap { sleep 0.05 } }
  end

  def touch
    session[:user] = { 'seen' => Time.now.to_f, 'at' => Time.now.iso8601(6) }
    show
  end

  def rotate
    session[:token] = params[:to] if params[:to]
    cookies[:remember] = params[:remember] if params[:remember]
    render json: [session[:token], flash[:notice]]
  end

  # This form works as that of invisible_captcha.
  def captcha
    session[:spinner] = SecureRandom.hex
    show page([*titles, session[:spinner]])
  end

  def solve = render(json: params[:spinner] == session[:spinner])

  def notify
    flash[:alert] = 'Saved'
    render json: [flash[:notice]]
  end

  def flashes = render(json: [flash[:notice], flash[:alert]])

  def renew
    session.to_hash # The cookie store keeps only the values that it has loaded.
    request.session_options[:renew] = true
    show
  end

  def logout
    reset_session
    show
  end

  def schedule
    Reminder.set(wait: 60).perform_later
    show
  end

  def after_reply
    request.env['rack.after_reply'] << -> { Rails.application.executor.wrap { tasks.update_all('views = views + 1') } }
    show
  end

  def form = render(plain: form_authenticity_token)
  def verify = render(json: valid_authenticity_token?(session, params[:token]))
end
