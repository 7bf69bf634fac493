package io.mirrorctl.cli.demo;

import com.google.common.io.MoreFiles;
import com.google.common.io.RecursiveDeleteOption;
import io.mirrorctl.cli.soak.TwoDisks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.Failure;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;

/**
 * The whole story of a shared mirror in one go: two disks, two nodes, real data, a node killed in
 * mid-write, and proof that nothing is lost. What does not hold is an exception.
 */
public final class Demo {
  private static final long MIB = 1 << 20;

  private final Teller teller;
  private final Env env;

  /** Takes the story. */
  public interface Teller {
    void tell(String line);

    /** A request whose progress is to be shown. */
    <T> T showing(NodeClient node, NodeRequest<T> request) throws IOException, InterruptedException;
  }

  /**
   * What the demo is to do.
   *
   * @param input file to be written to the mirror
   * @param mostBytes of that file
   * @param keep directory for the disks and the nodes' logs, which stay there; else they are
   *     temporary
   */
  public record Wish(Path input, long mostBytes, Optional<Path> keep) {}

  /**
   * What has been shown.
   *
   * @param bytes of the input
   * @param sha256 of the input, and of what the second node gave back
   * @param acknowledgedBytes that the first node had acknowledged when it was killed
   * @param unansweredBytes that it had been sent besides
   * @param takeoverMillis from the kill to the end of the takeover
   * @param recoveryMillis from there until the disks were equal, at a speed that can be watched
   * @param chunks of the bitmap, and how many of them the crash left dirty, and differing
   */
  public record Outcome(
      long bytes,
      String sha256,
      long acknowledgedBytes,
      long unansweredBytes,
      long takeoverMillis,
      long recoveryMillis,
      long chunks,
      int dirtyChunks,
      int differingChunks) {}

  /**
   * What two heads have shown.
   *
   * @param bytes of the input
   * @param sha256 of the input, and of what the disk gave back
   * @param acknowledgedBytes that were acknowledged when one head was killed
   * @param unansweredBytes that were under way then
   * @param longestWriteMillis how long a write took at most, from the first try to the
   *     acknowledgement
   * @param takeoverMillis from the kill to the end of the takeover
   */
  public record HeadsOutcome(
      long bytes,
      String sha256,
      long acknowledgedBytes,
      long unansweredBytes,
      long longestWriteMillis,
      long takeoverMillis) {}

  /**
   * What checksums have shown.
   *
   * @param bytes of the input
   * @param sha256 of the input, and of what the mirror gave back
   * @param changedBlocks on one disk, of which reads have mended some, and a check the rest
   */
  public record ChecksumsOutcome(
      long bytes, String sha256, long changedBlocks, long mendedByReads, long mendedByCheck) {}

  /** A story of a mirror. */
  @FunctionalInterface
  private interface Story<T> {
    T tell(DemoInput input, DemoScenes scenes) throws IOException, InterruptedException;
  }

  public Demo(Teller teller, Env env) {
    this.teller = teller;
    this.env = env;
  }

  /** Runs the story; no process and no file remains except those to be kept. */
  public Outcome run(Wish wish) throws IOException, InterruptedException {
    return run(
        wish, DemoScenes.NODES.size(), (input, scenes) -> new DemoStory(input, scenes).tell());
  }

  /** The same with an initiator that reaches the mirror by both nodes, and outlives one. */
  public HeadsOutcome runHeads(Wish wish) throws IOException, InterruptedException {
    return run(
        wish, DemoScenes.NODES.size(), (input, scenes) -> new HeadsStory(input, scenes).tell());
  }

  /** Another story: one node, and a disk whose data change by themselves. */
  public ChecksumsOutcome runChecksums(Wish wish) throws IOException, InterruptedException {
    return run(wish, 1, (input, scenes) -> new ChecksumsStory(input, scenes).tell());
  }

  private <T> T run(Wish wish, int nodes, Story<T> story) throws IOException, InterruptedException {
    try (DemoInput input = DemoInput.open(wish.input(), wish.mostBytes())) {
      Path scratch = Files.createTempDirectory("mirrorctl-demo-");
      Path place = wish.keep().orElse(scratch);
      var cluster = new DemoCluster(scratch, place);
      Thread cleaner = new Thread(() -> clean(cluster, scratch), "mirror-demo-cleaner");
      Runtime.getRuntime().addShutdownHook(cleaner);
      try {
        return story.tell(input, scenes(input, place, nodes, cluster));
      } catch (IOException | RuntimeException | Error e) {
        if (cluster.isClosed()) {
          new CountDownLatch(1)
              .await(); // a signal ends this process; what fails by that is no news
        }
        throw e;
      } finally {
        clean(cluster, scratch);
        try {
          Runtime.getRuntime().removeShutdownHook(cleaner);
        } catch (IllegalStateException e) {
          // the process ends already, and the cleaner runs
        }
      }
    }
  }

  private DemoScenes scenes(DemoInput input, Path place, int nodes, DemoCluster cluster)
      throws IOException {
    make(place);
    checkRoom(place, input.bytes());
    var disks = new TwoDisks(place, nodes);
    for (Path file : disks.files()) {
      checkFree(file);
    }
    for (String node : DemoScenes.NODES) {
      checkFree(cluster.log(node));
    }
    return new DemoScenes(disks, cluster, teller, env);
  }

  private static void make(Path directory) throws IOException {
    try {
      Files.createDirectories(directory);
    } catch (FileSystemException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s cannot be made a directory for the disks: %s; give another with --keep"
              .formatted(directory, Failure.of(e).text()),
          e);
    }
  }

  private static void checkRoom(Path place, long bytes) throws IOException {
    long room = place.toFile().getUsableSpace(); // a file store cannot be had in a chroot
    long needed = 2 * bytes + 16 * MIB;
    if (room < needed) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s has room for %s, the two disks take %s; give a smaller --size, or another place with --keep"
              .formatted(place, ByteSize.text(room), ByteSize.text(needed)));
    }
  }

  private static void checkFree(Path file) throws IOException {
    if (Files.exists(file, LinkOption.NOFOLLOW_LINKS)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          file + ": there is such a file already; give a new directory with --keep");
    }
  }

  private void clean(DemoCluster cluster, Path scratch) {
    cluster.close();
    try {
      if (Files.exists(scratch)) {
        MoreFiles.deleteRecursively(scratch, RecursiveDeleteOption.ALLOW_INSECURE);
      }
    } catch (IOException e) {
      teller.tell("could not remove " + scratch + ": " + e.getMessage());
    }
  }
}
