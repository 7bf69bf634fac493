package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@code why} while one node is stalled and another changes the array. */
@Tag("slow")
class WhyIT {
  /** A session timeout long enough that n2 is not ejected while the test inspects it. */
  private static final Duration SESSION = Duration.ofSeconds(18);

  @TempDir Path directory;

  private static List<BlockedOperation> why(SharedArrayNodes nodes)
      throws IOException, InterruptedException {
    return nodes.query(0, new NodeRequest.Why(Optional.empty()));
  }

  /** Returns a waiter and all of its causes. */
  private static Stream<BlockedOperation> chain(BlockedOperation waiter) {
    return Stream.concat(Stream.of(waiter), waiter.because().stream().flatMap(WhyIT::chain));
  }

  private static Optional<BlockedOperation> findByPrefix(
      List<BlockedOperation> waiters, String who) {
    return waiters.stream().filter(waiter -> waiter.who().startsWith(who)).findFirst();
  }

  private static boolean leadsTo(Optional<BlockedOperation> waiter, String what) {
    return waiter.stream().flatMap(WhyIT::chain).anyMatch(one -> one.what().equals(what));
  }

  private static <T> FutureTask<T> begin(Callable<T> work) {
    var task = new FutureTask<>(work);
    Thread.ofPlatform().daemon().start(task);
    return task;
  }

  @Test
  void aWaitForAStalledNodeNamesThatNode() throws Exception {
    List<Path> disks =
        MemberFiles.createShared(32 << 20, directory.resolve("a"), directory.resolve("b"));
    try (SharedArrayNodes nodes = SharedArrayNodes.start(directory, disks, SESSION, 2);
        NbdDevice client =
            NbdDevice.connect(
                NbdUri.parse(nodes.uri(0)),
                NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
                Env.system())) {
      nodes.awaitAllServing();
      Awaitility.await().ignoreExceptions().until(() -> why(nodes).isEmpty());

      nodes.node(1).pause();
      FutureTask<Object> command =
          begin(() -> {
            nodes.change(0, new NodeRequest.Fail("m", disks.get(1).toString()));
            return null;
          });
      String answer = "n2 to acknowledge a message";
      Awaitility.await()
          .ignoreExceptions()
          .until(() -> leadsTo(findByPrefix(why(nodes), "the command fail m"), answer));
      FutureTask<Object> write =
          begin(() -> {
            client.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
            return null;
          });

      Awaitility.await()
          .ignoreExceptions()
          .untilAsserted(() -> {
            List<BlockedOperation> waiters = why(nodes);
            Optional<BlockedOperation> request = findByPrefix(waiters, "a client request");
            assertThat(leadsTo(request, "a member change to finish")).isTrue();
            assertThat(request.stream().flatMap(WhyIT::chain).toList())
                .anySatisfy(one -> {
                  assertThat(one.what()).isEqualTo(answer);
                  assertThat(one.by()).contains("n2");
                  assertThat(one.millis().orElseThrow()).isPositive();
                })
                .anySatisfy(
                    one -> assertThat(one.advice().orElse("")).contains("mirrorctl eject n2"));
          });
      nodes.node(1).resume();

      assertThat(write.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
      assertThat(command.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
      Awaitility.await().ignoreExceptions().until(() -> why(nodes).isEmpty());
    }
  }
}
