//! The HTTP routes of the dashboard.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state, map_response};
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use futures_util::{StreamExt, stream};
use noex_core::{NodeId, task};
use noex_durable::{Adjustment, Conditions, Store};
use noex_gen_server::StoreError;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::sleep;

use super::access::{Access, Right, TOKEN_HEADER};
use super::changes::{Changes, Outcome};
use super::children::{self, Child, Parent};
use super::gather::{self, Selection};
use super::messages::{self, Choice, Decision};
use super::share_order::ShareOrder;
use super::share_survey::Survey;
use super::stored::{self, Listing, Lookup};
use super::waiting::{self, Change, Grouping};
use super::{assets, clients, counts, entity, shares, store_node};
use crate::dashboard::recording::Recording;
use crate::dashboard::recording::job_history::JobPlots;
use crate::dashboard::recording::timeline::Timeline;
use crate::dashboard::report::time::Millis;
use crate::dashboard::requests::action::Action;
use crate::http::CONNECTION_TIMEOUT;

/// The maximum number of live streams. It is well below the connection limit, so that connections
/// remain for health checks.
const STREAMS_MAX: usize = 16;

/// How long a live stream lasts. It ends just before its connection would time out, and the client
/// then opens a new one. There is therefore no need to detect clients that are gone or have stopped
/// reading.
const STREAM_TIME: Duration = CONNECTION_TIMEOUT.saturating_sub(Duration::from_secs(1));

/// The Content Security Policy: the page may load only its own files, can't be embedded in a frame,
/// and can't turn strings into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";

struct Port {
    recording: Arc<Recording>,
    changes: Changes,
    streams: Arc<Semaphore>,
    /// Caches the JSON snapshots for the latest report, so that streams with the same selection
    /// share one snapshot.
    moments: Mutex<BTreeMap<(Millis, Selection), SharedMoment>>,
}

type SharedMoment = Arc<OnceCell<String>>;

impl Port {
    fn new(recording: Arc<Recording>) -> Arc<Self> {
        Arc::new(Self {
            changes: Changes::new(Arc::clone(&recording.state)),
            recording,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            moments: Mutex::default(),
        })
    }
}

pub(crate) fn router(recording: Arc<Recording>, access: Access) -> Router {
    let gate = Arc::new(Gate {
        access,
        recording: Arc::clone(&recording),
    });
    let forward = from_fn_with_state(Arc::clone(&recording), store_node::forward);

    store_routes()
        .route_layer(forward)
        .route("/api/store-node", get(find_store_node))
        .route("/api/live", get(live))
        .route("/api/moment", get(moment))
        .route("/api/timeline", get(timeline))
        .route("/api/search", get(search))
        .route("/api/process", get(process))
        .route("/api/messages/outcome", get(change_outcome))
        .route("/api/entity/connections", get(count_connections))
        .route("/api/share", get(read_share).post(set_share))
        .route("/api/shares", get(survey_shares))
        .route("/api/children", get(list_children))
        .route("/api/children/terminate", post(terminate_child))
        .route("/api/act", post(act))
        .route_layer(from_fn_with_state(Arc::clone(&gate), authorize))
        // The routes after this line are public.
        .route("/api/access", get(rights).with_state(gate))
        .merge(assets::router())
        .layer(map_response(secure))
        .with_state(Port::new(recording))
}

/// Returns the routes for the nodes without a store, which have checked the token themselves.
pub(crate) fn store_router(recording: Arc<Recording>) -> Router {
    store_routes().with_state(Port::new(recording))
}

fn store_routes() -> Router<Arc<Port>> {
    Router::new()
        .route("/api/states", get(states))
        .route("/api/state", get(state))
        .route("/api/details", get(details))
        .route("/api/backlog", get(backlog))
        .route("/api/parked", get(parked).post(settle))
        .route("/api/messages", get(list_messages).post(change_messages))
        .route("/api/messages/count", get(count_messages))
        .route("/api/job-settings", get(job_settings).post(adjust))
        .route("/api/job-plots", get(job_plots))
        .route("/api/job-groups", get(job_groups))
        .route("/api/timers", get(timers))
        .route("/api/entities", get(find_entities))
        .route("/api/entity", get(read_entity))
        .route("/api/entity/delete", post(delete_entity))
}

/// What is needed to answer a request before its token is accepted.
struct Gate {
    access: Access,
    recording: Arc<Recording>,
}

/// A read-only token may send any `GET` request, so such a route must change nothing.
async fn authorize(gate: State<Arc<Gate>>, request: Request, next: Next) -> Response {
    let is_read = request.method() == Method::GET;
    let needed = if is_read { Right::Read } else { Right::Act };
    let right = gate.access.right(request.headers());
    if right >= needed {
        return next.run(request).await;
    }
    if is_read
        && is_status(request.uri())
        && gate.access.may_count(request.headers())
        && let Ok(Query(selection)) = Query::<Selection>::try_from_uri(request.uri())
    {
        let json = gather::moment(&gate.recording, &selection).await;
        let moment = serde_json::from_str(&json).expect("a moment is JSON");
        return Json(counts::of_moment(&moment)).into_response();
    }

    let text = if right == Right::Read {
        "this token only reads; to act, start the node with NOEX_HTTP_TOKEN\n"
    } else {
        "this request needs the node's NOEX_HTTP_TOKEN\n"
    };
    // After a 401, a browser forgets the password that it has sent to a proxy.
    let status = if request.headers().contains_key(TOKEN_HEADER) {
        StatusCode::FORBIDDEN
    } else {
        StatusCode::UNAUTHORIZED
    };
    (status, [(header::WWW_AUTHENTICATE, "Bearer")], text).into_response()
}

/// Whether this is the request of `noex status`, or of the first page of `noex top`.
fn is_status(uri: &Uri) -> bool {
    uri.path() == "/api/moment" && matches!(uri.query(), None | Some("view=status"))
}

async fn secure(response: Response) -> impl IntoResponse {
    let headers = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, response)
}

async fn rights(gate: State<Arc<Gate>>, headers: HeaderMap) -> impl IntoResponse {
    let right_of_token = gate.access.right_of_token();
    Json(json!({
        "right": gate.access.right(&headers),
        "has_token": right_of_token == Right::Act,
        "has_read_token": right_of_token == Right::Read,
    }))
}

async fn find_store_node(port: State<Arc<Port>>) -> Json<Option<NodeId>> {
    Json(store_node::find(&port.recording))
}

/// Streams snapshots of the cluster: one immediately, and then one after each new report.
async fn live(State(port): State<Arc<Port>>, Query(selection): Query<Selection>) -> Response {
    let Ok(permit) = Arc::clone(&port.streams).try_acquire_owned() else {
        let cause = "too many pages are open on this node";
        return failure(StatusCode::TOO_MANY_REQUESTS, cause);
    };
    let mut reports = port.recording.latest.subscribe();
    reports.mark_changed();
    let times = stream::unfold((reports, permit), async |(mut reports, permit)| {
        reports.changed().await.ok()?;
        let time = reports.borrow_and_update().time;
        Some((time, (reports, permit)))
    });
    let events = times
        .take_until(sleep(STREAM_TIME))
        .then(move |time| live_event(Arc::clone(&port), time, selection.clone()));
    // The header keeps nginx from buffering the stream.
    ([("x-accel-buffering", "no")], Sse::new(events)).into_response()
}

async fn live_event(
    port: Arc<Port>,
    time: Millis,
    selection: Selection,
) -> Result<Event, Infallible> {
    let shared = {
        let mut moments = port.moments.lock();
        moments.retain(|(other, _), _| *other == time);
        if moments.len() > STREAMS_MAX {
            moments.clear();
        }
        Arc::clone(moments.entry((time, selection.clone())).or_default())
    };
    let moment = shared.get_or_init(|| gather::moment(&port.recording, &selection));
    Ok(Event::default().data(moment.await))
}

async fn moment(port: State<Arc<Port>>, selection: Query<Selection>) -> impl IntoResponse {
    let json = gather::moment(&port.recording, &selection).await;
    ([(header::CONTENT_TYPE, "application/json")], json)
}

#[derive(Deserialize)]
struct Period {
    from: Millis,
    to: Millis,
}

async fn timeline(port: State<Arc<Port>>, period: Query<Period>) -> impl IntoResponse {
    Json(Timeline::of(
        &port.recording.points.lock(),
        &(period.from..=period.to),
    ))
}

#[derive(Deserialize)]
struct Search {
    text: String,
    node: Option<NodeId>,
}

async fn search(port: State<Arc<Port>>, search: Query<Search>) -> impl IntoResponse {
    Json(gather::search(&port.recording, &search.text, search.node.as_ref()).await)
}

#[derive(Deserialize)]
struct Target {
    pid: String,
}

async fn process(port: State<Arc<Port>>, target: Query<Target>) -> impl IntoResponse {
    Json(gather::process(&port.recording, &target.pid).await)
}

async fn act(
    port: State<Arc<Port>>,
    target: Query<Target>,
    Json(action): Json<Action>,
) -> impl IntoResponse {
    gather::act(&port.recording, &target.pid, action)
        .await
        .map_err(|error| (StatusCode::CONFLICT, format!("{error}\n")))
}

async fn read_share(port: State<Arc<Port>>, order: Query<ShareOrder>) -> impl IntoResponse {
    let outcomes = shares::request(&port.recording, &order, None).await;
    outcomes.map(Json).map_err(refusal)
}

async fn set_share(port: State<Arc<Port>>, order: Query<ShareOrder>) -> impl IntoResponse {
    let outcomes = match order.share.as_deref().unwrap_or_default().parse() {
        Ok(share) => shares::request(&port.recording, &order, Some(share)).await,
        Err(error) => Err(format!("invalid share: {error}")),
    };
    outcomes.map(Json).map_err(refusal)
}

async fn survey_shares(port: State<Arc<Port>>, survey: Query<Survey>) -> impl IntoResponse {
    Json(survey.run(&port.recording).await)
}

async fn list_children(port: State<Arc<Port>>, parent: Query<Parent>) -> impl IntoResponse {
    let rows = children::list(port.recording.node(), &parent).await;
    rows.map(Json).map_err(refusal)
}

async fn terminate_child(port: State<Arc<Port>>, Query(child): Query<Child>) -> impl IntoResponse {
    let termination = children::terminate(port.recording.node(), child).await;
    termination.map(Json).map_err(refusal)
}

/// The program `noex` prints the text of this status, which proxies don't use.
fn refusal(cause: String) -> (StatusCode, String) {
    (StatusCode::UNPROCESSABLE_ENTITY, cause + "\n")
}

async fn states(port: State<Arc<Port>>, Query(listing): Query<Listing>) -> Json<Value> {
    with_store(&port, |store| stored::list(store, listing)).await
}

async fn state(port: State<Arc<Port>>, Query(lookup): Query<Lookup>) -> Json<Value> {
    with_store(&port, |store| stored::read(store, lookup)).await
}

async fn details(port: State<Arc<Port>>, Query(lookup): Query<Lookup>) -> Json<Value> {
    with_store(&port, |store| stored::details(store, lookup)).await
}

async fn backlog(port: State<Arc<Port>>) -> Json<Value> {
    Json(messages::backlog(
        port.recording.state.backlog.lock().as_deref(),
    ))
}

async fn parked(port: State<Arc<Port>>, Query(listing): Query<messages::Listing>) -> Json<Value> {
    with_store(&port, |store| messages::parked(store, listing)).await
}

async fn settle(
    port: State<Arc<Port>>,
    Query(choice): Query<Choice>,
    Json(decision): Json<Decision>,
) -> Response {
    let state = Arc::clone(&port.recording.state);
    // All messages of a kind can take longer than the connection lasts.
    // A panic only fails this request.
    let settling = task::spawn(port.recording.node(), async move {
        let count = messages::settle(&state.node, choice, decision).await;
        state.backlog_changed.notify_one();
        count
    });
    match settling.await {
        Ok(Ok(count)) => Json(json!({ "count": count })).into_response(),
        Ok(Err(error)) => failure(error.status(), error),
        Err(_cancelled) => failure(StatusCode::CONFLICT, "the node has stopped"),
    }
}

async fn list_messages(port: State<Arc<Port>>, Query(query): Query<Conditions>) -> Json<Value> {
    with_store(&port, |store| waiting::list(store, query)).await
}

async fn count_messages(port: State<Arc<Port>>, Query(query): Query<Conditions>) -> Json<Value> {
    with_store(&port, |store| waiting::count(store, query)).await
}

async fn change_messages(
    port: State<Arc<Port>>,
    Query(query): Query<Conditions>,
    Json(change): Json<Change>,
) -> Response {
    match waiting::filter_to_change(&query) {
        Ok(filter) => {
            let change = waiting::change(port.recording.node().clone(), filter, change);
            outcome_of(&port, &port.changes.start(change)).await
        }
        Err(error) => failure(StatusCode::BAD_REQUEST, error),
    }
}

#[derive(Deserialize)]
struct Started {
    ticket: String,
}

async fn change_outcome(port: State<Arc<Port>>, started: Query<Started>) -> Response {
    outcome_of(&port, &started.ticket).await
}

async fn outcome_of(port: &Port, ticket: &str) -> Response {
    match port.changes.outcome(ticket).await {
        Outcome::Running => {
            (StatusCode::ACCEPTED, Json(json!({ "ticket": ticket }))).into_response()
        }
        Outcome::Changed(count) => Json(json!({ "count": count })).into_response(),
        Outcome::Failed(error) => {
            let text = format!("{error}; some messages may have been parked or changed");
            failure(StatusCode::CONFLICT, text)
        }
        Outcome::Unknown => failure(StatusCode::NOT_FOUND, "this node does not know the action"),
    }
}

async fn job_settings(port: State<Arc<Port>>) -> Json<Value> {
    with_store(&port, stored::controls).await
}

async fn adjust(port: State<Arc<Port>>, Json(change): Json<Adjustment>) -> impl IntoResponse {
    let adjusted = async { Store::of(&port.recording.state.node)?.adjust(&change).await };
    adjusted.await.map_err(|error| match error {
        StoreError::Refused(_) => (StatusCode::BAD_REQUEST, format!("{error}\n")),
        _ => (StatusCode::CONFLICT, format!("{error}\n")),
    })
}

async fn job_plots(port: State<Arc<Port>>, period: Query<Period>) -> Response {
    let history = port.recording.job_points.lock();
    Json(JobPlots::of(&history, period.from, period.to)).into_response()
}

async fn job_groups(port: State<Arc<Port>>, Query(grouping): Query<Grouping>) -> Json<Value> {
    with_store(&port, |store| waiting::groups(store, grouping)).await
}

async fn timers(port: State<Arc<Port>>, Query(listing): Query<messages::Listing>) -> Json<Value> {
    with_store(&port, |store| waiting::timers(store, listing)).await
}

async fn find_entities(
    port: State<Arc<Port>>,
    Query(search): Query<entity::Search>,
) -> Json<Value> {
    with_store(&port, |store| {
        entity::find(store, waiting_kinds(&port), search)
    })
    .await
}

async fn read_entity(port: State<Arc<Port>>, Query(lookup): Query<Lookup>) -> Json<Value> {
    with_store(&port, |store| {
        entity::read(store, waiting_kinds(&port), lookup)
    })
    .await
}

async fn count_connections(port: State<Arc<Port>>, Query(lookup): Query<Lookup>) -> Response {
    match entity::key_of(&lookup) {
        Ok(key) => {
            let count = clients::count(port.recording.node(), &key).await;
            Json(json!({ "count": count })).into_response()
        }
        Err(error) => failure(StatusCode::BAD_REQUEST, error),
    }
}

async fn delete_entity(port: State<Arc<Port>>, Query(lookup): Query<Lookup>) -> Response {
    match entity::key_of(&lookup) {
        Ok(key) => {
            let deletion = entity::delete(port.recording.node().clone(), key);
            outcome_of(&port, &port.changes.start(deletion)).await
        }
        Err(error) => failure(StatusCode::BAD_REQUEST, error),
    }
}

/// A kind can have messages and no state.
fn waiting_kinds(port: &Port) -> Vec<String> {
    let backlog = port.recording.state.backlog.lock();
    Vec::from_iter(backlog.iter().flatten().map(|backlog| backlog.kind.clone()))
}

async fn with_store<F>(port: &Port, ask: impl FnOnce(Store) -> F) -> Json<Value>
where
    F: Future<Output = Result<Value, StoreError>>,
{
    let answer = async { ask(Store::of(&port.recording.state.node)?).await };
    Json(
        answer
            .await
            .unwrap_or_else(|error| json!({ "problem": error.to_string() })),
    )
}

fn failure(status: StatusCode, cause: impl Display) -> Response {
    (status, format!("{cause}\n")).into_response()
}
