package io.mirrorctl.node.daemon.status;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.process.Node;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.LoggerFactory;

class ReminderTest {
  private final Logger logger = (Logger) LoggerFactory.getLogger(Reminder.class);
  private final ListAppender<ILoggingEvent> log = new ListAppender<>();

  /** Reminds ten times a second, and leaves all other times as they are. */
  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(1) {
        @Override
        public ScheduledFuture<?> scheduleWithFixedDelay(
            Runnable task, long first, long every, TimeUnit unit) {
          return unit.toNanos(every) == Reminder.EVERY.toNanos()
              ? super.scheduleWithFixedDelay(task, 100, 100, TimeUnit.MILLISECONDS)
              : super.scheduleWithFixedDelay(task, first, every, unit);
        }
      };

  @TempDir Path directory;

  @BeforeEach
  void listen() {
    log.list = new CopyOnWriteArrayList<>();
    log.start();
    logger.addAppender(log);
    logger.setAdditive(false);
  }

  @AfterEach
  void end() {
    logger.setAdditive(true);
    logger.detachAppender(log);
    timer.shutdownNow();
  }

  private Node start(NodeConfig config) throws Exception {
    Env real = Env.system();
    return Node.start(
        config, new Env(real.ticker(), real.wallClock(), real.random(), real.io(), timer));
  }

  private void awaitTwice(String pattern) {
    await()
        .until(() ->
            log.list.stream().filter(line -> line.getFormattedMessage().matches(pattern)).count()
                > 1);
    assertThat(log.list)
        .allMatch(line -> line.getLevel().equals(Level.WARN) && line.getThrowableProxy() == null);
  }

  @Test
  void aDiskThatStaysAwayIsLoggedAgain() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 64 << 10).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    List<String> names = disks.stream().map(Path::toString).toList();
    try (Node node = start(NodeConfig.of("n1"))) {
      var _ = node.ask(new NodeRequest.Assemble("vol", names, false, false, false, false));

      var _ = node.ask(new NodeRequest.Fail("vol", names.getLast()));

      awaitTwice("vol has 1 of 2 copies: .*/b failed. .*mirrorctl add vol DISK");
    }
  }

  @Test
  void soIsAZooKeeper() throws Exception {
    Node node;
    try (var zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory))) {
      node = start(NodeConfig.of(ClusterConfig.of("c", "n1", zookeeper.connectString())));
    }
    try {
      awaitTwice("ZooKeeper at .* does not answer.*|n1 is out of cluster c.*");
    } finally {
      node.kill();
    }
  }
}
