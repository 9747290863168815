//! The static files of the dashboard, embedded in the program. They contain no cluster data, so
//! they are served without authentication.

use axum::Router;
use axum::http::header;
use axum::routing::get;

macro_rules! files {
    ($($path:literal,)*) => {
        &[$((concat!("/", $path), include_str!(concat!("../../../page/", $path)))),*]
    };
}

const FILES: &[(&str, &str)] = files![
    "index.html",
    "icon.svg",
    "style/base.css",
    "style/frame.css",
    "style/pictures.css",
    "style/lists.css",
    "style/jobs.css",
    "app.js",
    "api.js",
    "data.js",
    "format.js",
    "html.js",
    "keyboard.js",
    "render.js",
    "route.js",
    "parts/actions.js",
    "parts/chart.js",
    "parts/cluster.js",
    "parts/common.js",
    "parts/event.js",
    "parts/header.js",
    "parts/job-controls.js",
    "parts/job-bars.js",
    "parts/job-groups.js",
    "parts/job-plots.js",
    "parts/jobs.js",
    "parts/messages.js",
    "parts/node-map.js",
    "parts/node-panel.js",
    "parts/panel.js",
    "parts/process-panel.js",
    "parts/shares.js",
    "parts/sign-in.js",
    "parts/squares.js",
    "parts/story.js",
    "parts/terminate.js",
    "parts/timebar.js",
    "parts/timers.js",
    "parts/waiting.js",
    "views/calls.js",
    "views/entity.js",
    "views/events.js",
    "views/jobs.js",
    "views/overview.js",
    "views/placement.js",
    "views/processes.js",
    "views/store.js",
    "views/tree.js",
];

pub(super) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    FILES.iter().fold(Router::new(), |router, &(path, text)| {
        let media_type = match path.rsplit('.').next() {
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/html; charset=utf-8",
        };
        let response = ([(header::CONTENT_TYPE, media_type)], text);
        router.route(path.trim_end_matches("index.html"), get(response))
    })
}
