//! The recipe for a top ten.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Player {
    number: u64,
    points: u64,
}

#[noex::server(entity, durable, protocol = "player")]
impl Player {
    const fn init(number: u64) -> Self {
        Self { number, points: 0 }
    }

    #[call]
    fn score(&mut self, points: u64, cx: &mut Context<Self>) {
        self.points += points;
        cx.deliver(Board::of("world"))
            .report(self.number, self.points);
    }
}

#[derive(Serialize, Deserialize)]
struct Board {
    /// Players and their points.
    top: Vec<(u64, u64)>,
}

#[noex::server(entity, durable, protocol = "board")]
impl Board {
    fn init(_name: String) -> Self {
        Self { top: Vec::new() }
    }

    #[cast]
    fn report(&mut self, player: u64, points: u64) {
        self.top.retain(|(other, _)| *other != player);
        self.top.push((player, points));
        self.top
            .sort_by_key(|(_, points)| std::cmp::Reverse(*points));
        self.top.truncate(10);
    }

    #[call]
    fn top(&self) -> Vec<(u64, u64)> {
        self.top.clone()
    }
}

#[tokio::test(start_paused = true)]
async fn the_board_has_the_ten_best_players() {
    let net = noex::testing::cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Player::host(())).await.unwrap();
    net.run_on("a", Board::host(())).await.unwrap();
    for player in 1..=12 {
        net.run_on("a", Player::of(player).score(player * 10))
            .await
            .unwrap();
    }
    net.run_on("a", Player::of(1).score(500)).await.unwrap();
    net.run_on("a", noex::testing::delivered()).await;

    let top = net.run_on("a", Board::of("world").top()).await.unwrap();
    assert_eq!((top.len(), top[0], top[9]), (10, (1, 510), (4, 40)));
}
