//! An entity and a named server that keep the texts which they get.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
pub struct Inbox {
    pub texts: Vec<String>,
}

#[noex::server(entity, durable, protocol = "inbox", vis = pub)]
impl Inbox {
    fn init(_name: String) -> Self {
        Self { texts: Vec::new() }
    }

    #[cast]
    pub fn put(&mut self, text: String) {
        assert_ne!(text, "poison");
        self.texts.push(text);
    }
}

#[derive(Serialize, Deserialize)]
pub struct Journal {
    pub texts: Vec<String>,
}

#[noex::server(durable, protocol = "journal", vis = pub)]
impl Journal {
    const fn init() -> Self {
        Self { texts: Vec::new() }
    }

    #[cast]
    pub fn put(&mut self, text: String) {
        self.texts.push(text);
    }
}

pub async fn host() -> Result<(), StartError> {
    Inbox::host(()).await?;
    let journal = ChildSpec::new("1", || Journal::start(()));
    let journals = DistributedSupervisor::builder("journals").child(journal);
    journals.start().await?;
    Ok(())
}
