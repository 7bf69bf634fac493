package io.mirrorctl.it;

import io.mirrorctl.cli.bench.MirrorBenchmark;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Locale;
import java.util.Scanner;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A benchmark of an in-process mirror for {@code src/bench/ways}, which runs this file with the
 * classes of {@code mirrorctl}. The arguments are the number of bytes to use and the members. For
 * each line {@code KIND BYTES DEPTH SECONDS} on standard input, the program prints the number of
 * requests per second.
 */
public final class EngineBench {
  private EngineBench() {}

  public static void main(String[] args) throws IOException {
    long size = Long.parseLong(args[0]);
    Path[] members = Arrays.stream(args).skip(1).map(Path::of).toArray(Path[]::new);
    var bench = new MirrorBenchmark(Env.system());
    SplittableGenerator random = Env.seeded(1);
    try (LocalMirror mirror = LocalMirror.assemble(members);
        var in = new Scanner(System.in, StandardCharsets.UTF_8)) {
      System.out.println("ready");
      while (in.hasNext()) {
        var kind = MirrorBenchmark.Workload.Kind.valueOf(in.next().toUpperCase(Locale.ROOT));
        var load = new MirrorBenchmark.Workload(kind, in.nextInt(), in.nextInt());
        Duration turn = Duration.ofSeconds(in.nextLong());
        System.out.println(
            Math.round(bench.measureRate(mirror.device(), size, load, turn, random)));
      }
    }
  }
}
