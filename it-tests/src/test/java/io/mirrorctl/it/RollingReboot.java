package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/**
 * Reboots three hosts by following the procedure in docs/cluster.md, while a client writes through
 * another host.
 */
final class RollingReboot {
  private static final List<List<String>> HOSTS =
      List.of(List.of("n1", "disk-a", "zk1"), List.of("n2", "disk-b", "zk2"), List.of("n3", "zk3"));

  private final ContainerNodes nodes;

  RollingReboot(ContainerNodes nodes) {
    this.nodes = nodes;
  }

  void run() throws IOException, InterruptedException {
    List<SequenceNumberWriter> writers = new ArrayList<>();
    for (int host = 0; host < HOSTS.size(); host++) {
      int next = (host + 1) % HOSTS.size();
      awaitOkToStop(host);
      try (SequenceNumberWriter writer =
          SequenceNumberWriter.start(nodes.open(next), (long) host << 20)) {
        writers.add(writer);
        reboot(host, next, writer);
        assertThat(writer.stop()).isEmpty();
      }
    }
    for (int node = 0; node < HOSTS.size(); node++) {
      try (NbdDevice reader = nodes.open(node)) {
        for (SequenceNumberWriter writer : writers) {
          writer.check(reader);
        }
      }
    }
  }

  private void reboot(int host, int next, SequenceNumberWriter writer)
      throws IOException, InterruptedException {
    List<ServiceContainer> services = HOSTS.get(host).stream().map(nodes::service).toList();
    awaitWrites(writer);
    for (ServiceContainer service : services) {
      int _ = service.terminate();
    }
    awaitWrites(writer);
    var refusal = nodes.node(next).execInContainer("mirrorctl", "ok-to-stop", "--json");
    assertThat(refusal.getExitCode()).isEqualTo(1);
    assertThat(refusal.getStdout()).contains("zookeeper");
    if (services.stream().anyMatch(service -> service.name().startsWith("disk"))) {
      assertThat(refusal.getStdout()).contains("last-copy");
      assertThat(nodes.detail(next).members().toString()).contains("announced a shutdown");
    }

    services.reversed().forEach(ServiceContainer::startAgain);
    nodes.awaitAllServing();
    awaitOkToStop(next);
    awaitWrites(writer);
  }

  private void awaitOkToStop(int host) throws IOException, InterruptedException {
    var result =
        nodes.node(host).execInContainer("mirrorctl", "ok-to-stop", "--wait", "--timeout", "5m");
    assertThat(result.getExitCode()).as("%s", result).isZero();
  }

  private void awaitWrites(SequenceNumberWriter writer) throws InterruptedException {
    long goal = writer.count() + SequenceNumberWriter.BLOCKS;
    nodes.await("the client writes", () -> writer.count() >= goal || writer.completion().isDone());
    assertThat(writer.completion()).isNotDone();
  }
}
