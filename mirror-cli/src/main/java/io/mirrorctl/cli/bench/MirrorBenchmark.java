package io.mirrorctl.cli.bench;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.random.RandomGenerator;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A benchmark that compares a mirror of two files with a plain file in the same directory. The
 * mirror and the plain file are both accessed from this process with direct I/O. Each workload
 * alternates between the mirror and the plain file, so that other activity on the host affects both
 * measurements.
 */
public final class MirrorBenchmark {
  private static final int ROUNDS = 5;
  private static final int FILL_BYTES = 1 << 20;
  private static final long METADATA_BYTES = 32L << 20;

  /**
   * A workload of requests of one kind at random offsets.
   *
   * @param queueDepth the number of requests in flight
   */
  public record Workload(Kind kind, int bytes, int queueDepth) {
    /** The kind of request. */
    public enum Kind {
      READ,
      WRITE,
      /** Each write is followed by a flush. */
      WRITE_AND_FLUSH
    }
  }

  /**
   * The result for one workload, in requests per second.
   *
   * @param plain the rate of the plain file
   * @param ratio the ratio of the mirror's rate to the plain file's rate in the same round
   */
  public record Result(Workload load, double plain, double mirror, double ratio) {}

  private record Round(double plain, double mirror) {
    double ratio() {
      return plain == 0 ? 0 : mirror / plain;
    }
  }

  private static final List<Workload> WORKLOADS =
      List.of(
          new Workload(Workload.Kind.WRITE, 4 << 10, 1),
          new Workload(Workload.Kind.WRITE, 4 << 10, 16),
          new Workload(Workload.Kind.WRITE_AND_FLUSH, 4 << 10, 1),
          new Workload(Workload.Kind.READ, 4 << 10, 16),
          new Workload(Workload.Kind.WRITE, 1 << 20, 4),
          new Workload(Workload.Kind.READ, 1 << 20, 4));

  private final Env env;

  public MirrorBenchmark(Env env) {
    this.env = env;
  }

  /**
   * Creates the files and runs the measurements. The files are not removed.
   *
   * @param directory the directory for the three files, each of which has at least the given size
   * @param duration the duration of each of the five measurements per workload on each device
   */
  public List<Result> run(Path directory, long bytes, Duration duration)
      throws IOException, InterruptedException {
    List<Path> members = List.of(directory.resolve("member-a"), directory.resolve("member-b"));
    new NewFiles(members, bytes + METADATA_BYTES, bytes, 0)
        .make("bench", BitmapKind.INTERNAL, "", 0, env);
    Path plainFile = directory.resolve("plain");
    try (var file = new RandomAccessFile(plainFile.toFile(), "rw")) {
      file.setLength(bytes);
    }
    SplittableGenerator random = Env.seeded(1);
    List<Result> results = new ArrayList<>();
    try (BlockDevice plain = FileDevice.open(plainFile, new DeviceAccess.Exclusive());
        LocalMirror mirror = LocalMirror.assemble(members.getFirst(), members.getLast())) {
      fill(plain, bytes, random);
      fill(mirror.device(), bytes, random);
      for (Workload load : WORKLOADS) {
        List<Round> rounds = new ArrayList<>();
        for (int i = 0; i < ROUNDS; i++) {
          rounds.add(
              new Round(
                  measureRate(plain, bytes, load, duration, random),
                  measureRate(mirror.device(), bytes, load, duration, random)));
        }
        results.add(
            new Result(
                load,
                median(rounds.stream().mapToDouble(Round::plain).toArray()),
                median(rounds.stream().mapToDouble(Round::mirror).toArray()),
                median(rounds.stream().mapToDouble(Round::ratio).toArray())));
      }
    }
    return results;
  }

  private static double median(double[] values) {
    Arrays.sort(values);
    return values[values.length / 2];
  }

  /** Writes the whole device, so that its sparse files are fully allocated. */
  private static void fill(BlockDevice device, long bytes, RandomGenerator random)
      throws IOException {
    ByteBuffer data = randomBuffer(FILL_BYTES, random);
    try {
      for (long at = 0; at < bytes; at += FILL_BYTES) {
        device.write(at, data.clear().limit((int) Math.min(FILL_BYTES, bytes - at)));
      }
      device.flush();
    } finally {
      AlignedBuffers.shared().release(data);
    }
  }

  /** Returns a buffer filled with random data, which the caller must release. */
  static ByteBuffer randomBuffer(int bytes, RandomGenerator random) {
    ByteBuffer buffer = AlignedBuffers.shared().acquire(bytes);
    while (buffer.remaining() >= Long.BYTES) {
      buffer.putLong(random.nextLong());
    }
    return buffer.clear().limit(bytes);
  }

  /**
   * Measures how many requests per second a device completes. The workload accesses only the first
   * {@code bytes} bytes of the device.
   */
  public double measureRate(
      BlockDevice device, long bytes, Workload load, Duration duration, SplittableGenerator random)
      throws IOException {
    long start = env.millis();
    long done =
        new LoadGenerator(device, bytes, load, random.split(), env)
            .run(start + duration.toMillis());
    return done * 1000.0 / Math.max(1, env.millis() - start);
  }
}
