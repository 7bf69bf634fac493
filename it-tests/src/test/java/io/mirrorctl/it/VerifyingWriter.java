package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;

/**
 * Rewrites files from several threads, and verifies each file with direct I/O before replacing it.
 */
final class VerifyingWriter implements AutoCloseable {
  private static final int THREADS = 4;
  private static final int FILES = 4;
  private static final int PAGE = 4096;
  private static final int MAX_PAGES = 64;

  private final List<CompletableFuture<Boolean>> threads = new ArrayList<>();
  private final AtomicInteger written = new AtomicInteger();
  private volatile boolean stopped;

  VerifyingWriter(Path directory) throws IOException {
    for (int i = 0; i < THREADS; i++) {
      Path own = Files.createDirectory(directory.resolve("writer" + i));
      var random = new Random(i);
      threads.add(
          Await.start(
              Env.system().io(),
              () -> {
                run(own, random);
                return true;
              }));
    }
  }

  private void run(Path directory, Random random) throws IOException {
    byte[][] contents = new byte[FILES][];
    for (int i = 0; !stopped; i = (i + 1) % FILES) {
      Path file = directory.resolve("file" + i);
      if (contents[i] != null) {
        Process reader =
            new ProcessBuilder("dd", "if=" + file, "iflag=direct", "bs=256k", "status=none")
                .redirectErrorStream(true)
                .start();
        assertThat(Arrays.mismatch(reader.getInputStream().readAllBytes(), contents[i]))
            .as("the first wrong byte of " + file)
            .isEqualTo(-1);
        Files.delete(file);
      }
      contents[i] = new byte[PAGE * (1 + random.nextInt(MAX_PAGES))];
      random.nextBytes(contents[i]);
      Files.write(
          file,
          contents[i],
          StandardOpenOption.CREATE,
          random.nextInt(8) == 0 ? StandardOpenOption.SYNC : StandardOpenOption.WRITE);
      written.incrementAndGet();
    }
  }

  /** Waits until the device has served more requests, and fails if a thread has seen an error. */
  void awaitProgress() {
    int goal = written.get() + 2 * THREADS * FILES;
    Awaitility.await("more files")
        .atMost(TestTimeout.AFTER)
        .until(() -> written.get() >= goal || threads.stream().anyMatch(Future::isDone));
    threads.forEach(thread -> assertThat(thread).isNotDone());
  }

  @Override
  public void close() {
    stopped = true;
    threads.forEach(thread -> assertThat(thread).succeedsWithin(TestTimeout.AFTER));
  }
}
