package io.mirrorctl.node.daemon.iscsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class IscsiHeadEventReporterTest {
  private static final Instant START = Instant.parse("2026-01-01T00:00:00Z");

  private Instant now = START;
  private final EventFeed events = new EventFeed(() -> now);
  private final IscsiHeadEventReporter reporter = new IscsiHeadEventReporter(events);

  private static IscsiHeadsStatus status(Optional<String> master, String link) {
    return status(master, link, "n2");
  }

  private static IscsiHeadsStatus status(Optional<String> master, String link, String linked) {
    return new IscsiHeadsStatus(
        Optional.of("proxy"),
        "ha",
        Optional.empty(),
        "n1",
        List.of(),
        List.of(
            new IscsiHeadsStatus.Head(
                "n1", "up", "master", true, Optional.empty(), Optional.empty()),
            new IscsiHeadsStatus.Head(
                "n2", "up", "slave", false, Optional.empty(), Optional.empty())),
        List.of(
            new IscsiHeadsStatus.Lun("iqn", 0, "vol", master, Optional.of("n1"), Optional.empty())),
        Optional.of(
            new IscsiHeadsStatus.Link(link, START, Optional.of("silence"), Optional.of(linked))));
  }

  private void poll(IscsiHeadsStatus status) {
    reporter.poll(status, false);
  }

  private List<String> reported() {
    return events.recentEvents().reversed().stream()
        .map(event -> event.event() + ": " + event.sentence())
        .toList();
  }

  @Test
  void reportsAChangeOfMaster() {
    poll(status(Optional.of("n1"), "up"));
    poll(status(Optional.empty(), "up"));
    poll(status(Optional.of("n1"), "up"));
    assertThat(reported()).isEmpty();

    poll(status(Optional.empty(), "up"));
    poll(status(Optional.of("n2"), "up"));
    assertThat(reported()).containsExactly("master-changed: vol n2 is now the master of its LUN");
  }

  @Test
  void reportsAnInterlinkThatStaysDownOnce() {
    poll(status(Optional.of("n1"), "down"));
    now = START.plusSeconds(1);
    poll(status(Optional.of("n1"), "down"));
    poll(status(Optional.of("n1"), "up"));
    assertThat(reported()).isEmpty();

    now = START.plusSeconds(3);
    poll(status(Optional.of("n1"), "down"));
    poll(status(Optional.of("n1"), "down"));
    poll(status(Optional.of("n1"), "up"));
    assertThat(reported())
        .containsExactly(
            "interlink-down: n2 is not connected over the interlink: silence",
            "interlink-up: n2 is connected over the interlink again");
  }

  @Test
  void namesTheHeadThatTheInterlinkConnectsAmongSeveral() {
    poll(status(Optional.of("n1"), "down", "n3"));
    now = START.plusSeconds(3);
    poll(status(Optional.of("n1"), "down", "n3"));
    poll(status(Optional.of("n1"), "up", "n4"));
    assertThat(reported())
        .containsExactly(
            "interlink-down: n3 is not connected over the interlink: silence",
            "interlink-up: n4 is connected over the interlink again");
  }

  @Test
  void doesNotReportAnInterlinkThatHasNoPeerYet() {
    now = START.plusSeconds(60);
    poll(status(Optional.of("n1"), "down")); // Node n2 has just started.
    now = START.plusSeconds(61);
    poll(status(Optional.of("n1"), "down"));
    assertThat(reported()).isEmpty();
    now = START.plusSeconds(63);
    poll(status(Optional.of("n1"), "down"));
    assertThat(reported()).hasSize(1);
  }

  @Test
  void doesNotReportTheInterlinkOfAHeadInReserve() {
    for (int i = 0; i < 10; i++) {
      now = START.plusSeconds(i);
      reporter.poll(status(Optional.of("n1"), "down"), true);
    }
    assertThat(reported()).isEmpty();
  }

  @Test
  void namesEachHeadWithoutAnAddressOnceUntilThatIsFixed() {
    reporter.pollPaths(List.of());
    reporter.pollPaths(List.of("n2"));
    reporter.pollPaths(List.of("n1", "n2"));
    reporter.pollPaths(List.of("n1"));
    reporter.pollPaths(List.of("n1", "n2"));
    assertThat(reported())
        .allMatch(
            line -> line.endsWith("only one path; start it with an address of its own in --iscsi"))
        .map(line -> line.substring(0, line.indexOf(" listens")))
        .containsExactly("one-path: n2", "one-path: n1", "one-path: n2");
  }
}
