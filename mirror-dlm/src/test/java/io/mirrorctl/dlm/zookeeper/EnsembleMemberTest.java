package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryNTimes;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
class EnsembleMemberTest {
  private static final Duration TIMEOUT = Duration.ofMinutes(2);

  @TempDir Path directory;
  private final List<Integer> ports = new ArrayList<>();
  private final Map<Integer, EnsembleMember> running = new HashMap<>();

  private EnsembleMember start(int id, String dataDirectory) throws IOException {
    while (ports.size() < 9) {
      ports.add(FreePorts.next());
    }
    Path data = Files.createDirectories(directory.resolve(dataDirectory));
    Files.writeString(data.resolve("myid"), id + "\n");
    var text =
        new StringBuilder("tickTime=500\ninitLimit=20\nsyncLimit=60\nmaxSessionTimeout=60000\n");
    text.append(
        "dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%d\n"
            .formatted(data, ports.get(id - 1)));
    for (int server = 1; server <= 3; server++) {
      text.append(
          "server.%d=127.0.0.1:%d:%d\n"
              .formatted(server, ports.get(server + 2), ports.get(server + 5)));
    }
    running.put(id, EnsembleMember.start(Files.writeString(data.resolve("zoo.cfg"), text)));
    return running.get(id);
  }

  private void stop(int id) {
    EnsembleMember member = running.remove(id);
    member.close();
    member.stopped().join();
  }

  private void awaitServing() {
    await()
        .atMost(TIMEOUT)
        .until(() -> running.values().stream().allMatch(EnsembleMember::isServing));
  }

  private CuratorFramework client(int id) {
    awaitServing();
    CuratorFramework client =
        CuratorFrameworkFactory.builder()
            .connectString("127.0.0.1:" + ports.get(id - 1))
            .ensembleTracker(false)
            .retryPolicy(new RetryNTimes(100, 500))
            .build();
    client.start();
    return client;
  }

  @AfterEach
  void stopAll() {
    List.copyOf(running.keySet()).forEach(this::stop);
  }

  @Test
  void aReinstalledServerDoesNotElectAnOutdatedOne() throws Exception {
    start(2, "b");
    start(3, "c");
    awaitServing();
    start(1, "a");
    try (CuratorFramework client = client(1)) {
      client.create().idempotent().forPath("/old");
    }
    stop(1);
    try (CuratorFramework client = client(2)) {
      client.create().idempotent().forPath("/acknowledged");
    }
    stopAll();

    EnsembleMember outdated = start(1, "a");
    EnsembleMember reinstalled = start(2, "empty");
    await().atMost(TIMEOUT).until(() -> reinstalled.isAbstaining() || outdated.isServing());
    await()
        .during(Duration.ofSeconds(3))
        .atMost(TIMEOUT)
        .failFast(outdated::isServing)
        .until(reinstalled::isAbstaining);

    start(3, "c");
    try (CuratorFramework client = client(2)) {
      assertThat(client.getChildren().forPath("/")).contains("old", "acknowledged");
    }
    stop(3);
    try (CuratorFramework client = client(2)) {
      client.create().idempotent().forPath("/votes-again");
    }
  }

  @Test
  void invalidConfigurationsAreRefused() throws IOException {
    Path file = directory.resolve("zoo.cfg");
    assertThatThrownBy(() -> EnsembleMember.start(file)).hasMessageContaining("does not exist");
    Files.writeString(file, "");
    assertThatThrownBy(() -> EnsembleMember.start(file)).hasMessageContaining("dataDir");
    Files.writeString(file, "\uFEFFdataDir=" + directory + "\r\nclientPort=1");
    assertThatThrownBy(() -> EnsembleMember.start(file))
        .hasMessageContaining("defines no ensemble");
  }
}
