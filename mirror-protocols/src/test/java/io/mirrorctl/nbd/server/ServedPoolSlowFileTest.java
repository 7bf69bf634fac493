package io.mirrorctl.nbd.server;

import static io.mirrorctl.nbd.PoolServerFixture.FIRST;
import static io.mirrorctl.nbd.PoolServerFixture.SECOND;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.reflect.Reflection;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.nbd.PoolServerFixture;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests what a served pool does while one of its files is slow. */
@Tag("slow")
class ServedPoolSlowFileTest {
  private static final MemberFileName BIG = new MemberFileName("big", new UUID(1, 1), 1, false);
  private static final MemberFileName SMALL = new MemberFileName("v", new UUID(2, 2), 1, false);
  private static final MemberFileSize SIZE = MemberFileSize.sparse(1 << 20);
  private static final DeviceAccess WRITE = new DeviceAccess.Exclusive();

  @TempDir Path root;
  private final CompletableFuture<Boolean> blocked = new CompletableFuture<>();
  private final CompletableFuture<Boolean> released = new CompletableFuture<>();
  private final AtomicInteger blockedThreads = new AtomicInteger();
  private PoolServerFixture served;
  private Pool pool;

  @BeforeEach
  void start() throws IOException {
    served = new PoolServerFixture(root);
    pool = served.as(FIRST);
    pool.create(BIG, SIZE);
  }

  @AfterEach
  void stop() throws IOException {
    released.complete(true);
    served.close();
  }

  private void blockIfBig(BlockDevice file) {
    if (file.name().endsWith(BIG.toString())) {
      blockedThreads.incrementAndGet();
      blocked.complete(true);
      released.join();
    }
  }

  private interface Step {
    void run() throws IOException;
  }

  private CompletableFuture<Boolean> inBackground(Step step) {
    return Await.start(
        served.env.io(),
        () -> {
          step.run();
          return true;
        });
  }

  private void assertOtherVolumesWork() throws Exception {
    served.pool.maintain();
    pool.create(SMALL, SIZE);
    pool.open(SMALL, WRITE).close();
    assertThat(pool.list()).extracting(PoolFile::name).contains(SMALL);
    pool.remove(SMALL);
    assertThat(served.pool.unavailability()).isEmpty();
  }

  /** Starts a removal by the second node, which blocks while it flushes the file. */
  private CompletableFuture<Boolean> startSlowRemoval() throws IOException {
    served.wrapper =
        file ->
            Reflection.newProxy(
                BlockDevice.class,
                (_, method, arguments) -> {
                  if (method.getName().equals("flush")) {
                    blockIfBig(file);
                  }
                  return method.invoke(file, arguments);
                });
    pool.open(BIG, new DeviceAccess.ReadOnly()).close();
    CompletableFuture<Boolean> removal = inBackground(() -> served.as(SECOND).remove(BIG));
    blocked.join();
    return removal;
  }

  @Test
  void aFileThatIsSlowToOpenIsNotMissingAndDelaysNoOther() throws Exception {
    served.wrapper =
        file -> {
          blockIfBig(file);
          return file;
        };
    CompletableFuture<Boolean> open = inBackground(() -> pool.open(BIG, WRITE).close());
    blocked.join();

    assertOtherVolumesWork();
    NbdClientConfig config = NbdClientConfig.DEFAULT.withNode(SECOND);
    assertThatThrownBy(() -> NbdDevice.connect(served.uri(BIG), config, served.env).close())
        .isInstanceOf(FileOpeningException.class);
    assertThat(blockedThreads).hasValue(1);
    released.complete(true);
    assertThat(open.get()).isTrue();
  }

  @Test
  void aSlowChangeDelaysNoOtherAndOutlastsTheTimeoutOfItsClient() throws Exception {
    CompletableFuture<Boolean> removal = startSlowRemoval();

    assertOtherVolumesWork();
    served.env.sleep(NbdClientConfig.DEFAULT.connectTimeout().plusSeconds(1));
    released.complete(true);
    assertThat(removal.get()).isTrue();
    assertThat(pool.list()).isEmpty();
  }

  @Test
  void aFenceWaitsForTheChangeOfTheFencedNode() throws Exception {
    var _ = startSlowRemoval();

    CompletableFuture<Boolean> fence =
        inBackground(() -> pool.fence(Map.of(SECOND.node(), SECOND.incarnation())));
    assertThat(Await.completesWithin(fence, Duration.ofSeconds(1))).isFalse();
    released.complete(true);
    assertThat(fence.get()).isTrue();
    assertThat(pool.list()).isEmpty();
  }
}
