package io.mirrorctl.dlm.callback;

import static com.google.common.util.concurrent.Uninterruptibles.awaitUninterruptibly;
import static com.google.common.util.concurrent.Uninterruptibles.sleepUninterruptibly;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.Undeclared;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.channels.Pipe;
import java.time.Duration;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.zip.Deflater;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class CallbackExecutorTest {
  /** This is several times as long as a callback may block before it is overtaken. */
  private static final Duration SLOW = Duration.ofSeconds(1);

  private final List<Throwable> failures = new CopyOnWriteArrayList<>();
  private final CallbackExecutor executor = new CallbackExecutor(Env.system(), failures::add);

  @Tag("slow")
  @Test
  void aCallbackThatComputesIsNotOvertaken() {
    assertNotOvertaken(Thread::onSpinWait);
  }

  @Test
  @EnabledOnOs(OS.LINUX)
  void aCallbackThatComputesInNativeCodeIsNotOvertaken() {
    var input = new byte[1 << 20];
    new Random(1).nextBytes(input);
    var output = new byte[2 << 20];

    assertNotOvertaken(() -> {
      try (var deflater = new Deflater()) {
        deflater.setInput(input);
        int _ = deflater.deflate(output);
      }
    });
  }

  @Test
  void aCallbackThatSubmitsOthersIsNotOvertaken() {
    assertNotOvertaken(() -> {
      executor.execute(() -> {});
      spin(Duration.ofNanos(10_000), Thread::onSpinWait);
    });
  }

  @Test
  void aCallbackThatWaitsForALatchIsOvertaken() {
    var latch = new CountDownLatch(1);

    assertOvertaken(() -> awaitUninterruptibly(latch), latch::countDown);
  }

  @Test
  void aCallbackThatAlternatelyComputesAndSleepsIsOvertaken() {
    var released = new AtomicBoolean();

    assertOvertaken(
        () -> {
          while (!released.get()) {
            spin(Duration.ofMillis(60), Thread::onSpinWait);
            sleepUninterruptibly(Duration.ofMillis(60));
          }
        },
        () -> released.set(true));
  }

  @Test
  void aCallbackThatWaitsForIoIsOvertaken() throws IOException {
    Pipe pipe = Pipe.open();
    try (Pipe.SourceChannel source = pipe.source();
        Pipe.SinkChannel sink = pipe.sink()) {
      assertOvertaken(
          unchecked(() -> source.read(ByteBuffer.allocate(1))),
          unchecked(() -> sink.write(ByteBuffer.allocate(1))));
    }
  }

  @Test
  void aCallbackThatWaitsForARelayedFutureIsOvertaken() {
    var source = new CompletableFuture<Void>();
    CompletableFuture<Void> relayed = executor.relay(source);

    assertOvertaken(relayed::join, () -> source.complete(null));
  }

  @Test
  void callbacksAreSerialAgainAfterOneWasOvertaken() {
    var latch = new CountDownLatch(1);
    assertOvertaken(() -> awaitUninterruptibly(latch), latch::countDown);

    assertNotOvertaken(Thread::onSpinWait);
  }

  @ParameterizedTest
  @MethodSource(Undeclared.FAILURES)
  void everyFailureOfACallbackIsReported(Throwable failure) {
    executor.execute(() -> {
      throw Undeclared.raise(failure);
    });

    await().until(() -> failures.contains(failure));
  }

  @Test
  void aCallbackDoesNotInheritTheInterruptStatusOfThePreviousOne() {
    var interrupted = new CompletableFuture<Boolean>();

    executor.execute(() -> {
      executor.execute(() -> interrupted.complete(Thread.interrupted()));
      Thread.currentThread().interrupt();
    });

    assertThat(interrupted.join()).isFalse();
  }

  private void assertNotOvertaken(Runnable step) {
    var finished = new AtomicBoolean();
    executor.execute(() -> {
      spin(SLOW, step);
      finished.set(true);
    });

    assertThat(CompletableFuture.supplyAsync(finished::get, executor))
        .succeedsWithin(TestTimeout.AFTER)
        .isEqualTo(true);
    assertThat(failures).isEmpty();
  }

  /** Runs a callback that can finish only after the next one has started. */
  private void assertOvertaken(Runnable blocking, Runnable release) {
    CompletableFuture<Void> first = CompletableFuture.runAsync(blocking, executor);
    executor.execute(release);

    assertThat(first).succeedsWithin(TestTimeout.AFTER);
    assertThat(failures).isEmpty();
  }

  private static void spin(Duration duration, Runnable step) {
    long start = System.nanoTime();
    while (System.nanoTime() - start < duration.toNanos()) {
      step.run();
    }
  }

  private interface IoAction {
    void run() throws IOException;
  }

  private static Runnable unchecked(IoAction action) {
    return () -> {
      try {
        action.run();
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    };
  }
}
