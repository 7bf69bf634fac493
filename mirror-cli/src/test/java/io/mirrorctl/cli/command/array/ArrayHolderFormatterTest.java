package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.ArrayHolder;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class ArrayHolderFormatterTest {
  private static String lastLine(String from, String to) {
    var move = new ArrayHolder.Move(from, to, "stop", "h1 has stopped", Instant.EPOCH);
    var failover =
        new ArrayHolder.Failover("running", false, List.of(), List.of(), Optional.of(move));
    var holder = new ArrayHolder(Optional.of(to), Optional.of(failover), List.of());
    return ArrayHolderFormatter.lines(holder).getLast();
  }

  @Test
  void aHostThatSucceedsItselfHasRestarted() {
    assertThat(lastLine("h1", "h1")).startsWith("  last restart: on h1 at ");
  }

  @Test
  void aMoveNamesBothHosts() {
    assertThat(lastLine("h1", "h2"))
        .startsWith("  last move: from h1 to h2 at ")
        .endsWith(", because h1 has stopped");
  }
}
