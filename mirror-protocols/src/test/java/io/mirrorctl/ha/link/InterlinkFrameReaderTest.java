package io.mirrorctl.ha.link;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests, in simulated time, which thread reads an interlink while disks block. */
class InterlinkFrameReaderTest implements InterlinkFrameReader.Source {
  private final Simulation simulation = new Simulation(1);
  private final Env env = simulation.node("head").threadedEnv();
  private final InterlinkFrameReader reader = new InterlinkFrameReader(env, this);

  /** The frames that successive reads return. */
  private final BlockingQueue<Runnable> frames = new LinkedBlockingQueue<>();

  private final List<Thread> readers = new ArrayList<>();
  private boolean ended;
  private int ends;

  InterlinkFrameReaderTest() {
    env.io().execute(reader::run);
  }

  @Override
  public void read() {
    Uninterruptibles.takeUninterruptibly(frames).run();
    readers.add(Thread.currentThread());
  }

  @Override
  public boolean hasEnded() {
    return ended;
  }

  @Override
  public void onFailure(Throwable cause) {
    ended = true;
    frames.add(() -> {});
  }

  @Override
  public void onStopped() {
    ends++;
  }

  private void settle() {
    simulation.run(Duration.ofMillis(10));
  }

  /** Delivers a command whose submission blocks until the returned future is completed. */
  private CompletableFuture<Void> command() {
    var disk = new CompletableFuture<Void>();
    frames.add(() -> reader.begin(_ -> disk.join()));
    settle();
    return disk;
  }

  private void runWatchdog() {
    reader.replaceIfBlocked();
    settle();
  }

  @Test
  void aReaderThatMakesProgressIsNotReplaced() {
    for (int i = 0; i < 5; i++) {
      CompletableFuture<Void> disk = command();
      runWatchdog();
      disk.complete(null);
    }

    assertThat(readers).as("readers").hasSize(5).containsOnly(readers.getFirst());
  }

  @Test
  void oneThreadKeepsReadingHoweverManyADiskBlocks() {
    for (int i = 0; i < 5; i++) {
      var _ = command();
      runWatchdog();
      runWatchdog();
    }

    assertThat(readers).as("readers").hasSize(5);
    assertThat(readers.subList(1, 5)).as("readers").containsOnly(readers.get(1));
  }

  @Test
  void theLinkEndsOnlyOnceWhenAReplacedReaderFails() {
    CompletableFuture<Void> disk = command();
    runWatchdog();
    runWatchdog();

    disk.completeExceptionally(new IllegalStateException("as the test wants it"));
    settle();

    assertThat(ends).as("ends").isOne();
  }

  @PlantsBugs
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      value = {
        "current == lastSeen | lastSeen != null | aReaderThatMakesProgressIsNotReplaced | [readers]",
        "blockedReaders.get() > 0 | false | oneThreadKeepsReadingHoweverManyADiskBlocks | [readers]",
        "blockedReaders.decrementAndGet(); return; | blockedReaders.decrementAndGet(); | theLinkEndsOnlyOnceWhenAReplacedReaderFails | [ends]"
      })
  void aMissingRuleIsNoticed(String right, String wrong, String test, String shows)
      throws Exception {
    PlantedBug.of("the link reader lacks " + right, "ha/link/InterlinkFrameReader", right, wrong)
        .assertFoundBy("ha.link.InterlinkFrameReaderTest#" + test, shows);
  }
}
