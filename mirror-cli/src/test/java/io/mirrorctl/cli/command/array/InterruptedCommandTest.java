package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import com.google.common.collect.Iterables;
import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.control.CommandWork;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Takes ZooKeeper or the node away from commands. */
@Tag("slow")
class InterruptedCommandTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private TcpProxy proxy;
  private Host host;
  private Host other;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.cluster(directory);
    proxy = new TcpProxy(hosts.zookeeper().connectString());
    host = hosts.add("h1", "p", "q").through(proxy).start();
    other = hosts.start("h2", "p");
    host.run(0, "create", "db", "--size=2M", "h1:p", "h2:p");
    other.awaitCopiesIn("db", "h1:p", "h2:p");
  }

  @AfterEach
  void stop() throws IOException {
    proxy.restore();
    try {
      hosts.close();
    } finally {
      proxy.close();
    }
  }

  @Test
  void commandsSurviveAReconnection() throws Exception {
    host.write("db", 7);
    proxy.dropNextResponse();
    host.run(0, "grow", "db", "--size=4M");
    proxy.dropNextRequest();
    host.run(0, "replace", "db", "h1:p", "--with", "h1:q");
    other.awaitCopiesIn("db", "h1:q", "h2:p");
    other.assertContents("db", 7);
    assertThat(other.detail("db").sizeBytes()).isEqualTo(4L * VolumeHosts.MIB);
    other.run(0, "delete", "db", "--force"); // The lock of the records is free again.
    assertThat(proxy.connections()).isGreaterThanOrEqualTo(3);
  }

  @Test
  void aCommandFindsAPoolOfWhichItsNodeHasNotHeardYet() throws Exception {
    proxy.hold();
    String record = Iterables.find(hosts.entries(), path -> path.endsWith("/pools/node-h2"));
    var client = hosts.client();
    try {
      String text = new String(client.getData(record, false, null), UTF_8);
      var _ = client.setData(record, text.replace("pool p ", "pool r ").getBytes(UTF_8), -1);
    } finally {
      client.close();
    }
    var command =
        CompletableFuture.supplyAsync(
            () -> host.run(0, "create", "logs", "--size=2M", "h1:p", "h2:r"), Env.system().io());
    eventually(() -> assertThat(command.isDone() || isRunning("VolumeCommands")).isTrue());
    proxy.restore();
    var _ = command.join();
    host.awaitCopiesIn("logs", "h1:p", "h2:r");
  }

  private static boolean isRunning(String className) {
    return Thread.getAllStackTraces().values().stream()
        .flatMap(Arrays::stream)
        .anyMatch(frame -> frame.getClassName().endsWith(className));
  }

  @Test
  void aFailedCommandSaysWhetherItsWorkContinues() throws Exception {
    CommandWork work =
        CommandWork.of(new VolumeChange.ReplaceMember("db", "h1:p", "h1:q")).orElseThrow();
    assertThat(host.run(1, "replace", "db", "h1:p", "--with", "h2:p").err())
        .contains(work.describe(WorkState.ENDED));

    host.run(0, "sync", "db", "--pause");
    other.run(0, "sync", "db", "--pause");
    var command =
        CompletableFuture.supplyAsync(
            () -> host.run(1, "replace", "db", "h1:p", "--with", "h1:q", "--wait"),
            Env.system().io());
    eventually(() -> assertThat(isRunning("SyncWaitRequestHandler")).isTrue());
    host.stopNode();
    assertThat(command.join().err()).contains(work.describe(WorkState.CONTINUES));

    other.run(0, "sync", "db", "--resume");
    other.awaitCopiesIn("db", "h1:q", "h2:p");
    other.run(0, Splitter.on(' ').splitToList(work.watch()).toArray());
  }
}
