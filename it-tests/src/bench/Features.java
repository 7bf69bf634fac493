import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.VolumeReplication;
import org.slf4j.LoggerFactory;

// The script "features" runs this program in its directory, with the launcher and a size in MiB.

static final int MIB = 1 << 20;
static final int BLOCK = 4096;
static final int CHANGED_BLOCKS = 4096;

final Map<String, List<Double>> seconds = new LinkedHashMap<>();
final Random random = new Random(1);
String launcher;
boolean usesCommand;

interface Call {
  void run() throws Exception;
}

void main(String[] arguments) throws Exception {
  ((Logger) LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME)).setLevel(Level.WARN);
  launcher = arguments[0];
  int small = Integer.parseInt(arguments[1]);
  try (MirrorNode source = start("1");
      MirrorNode replica = start("2")) {
    measure(source, replica, "warm", small);
    seconds.clear();
    for (boolean command : List.of(false, true)) {
      usesCommand = command;
      for (int mib : List.of(small, 10 * small)) {
        measure(source, replica, (command ? "command" : "api") + mib, mib);
      }
    }
  }
  IO.println(
      "| seconds | API, %1$d MiB | API, %2$d MiB | command, %1$d MiB | command, %2$d MiB |"
          .formatted(small, 10 * small));
  IO.println("| --- | --: | --: | --: | --: |");
  seconds.forEach((step, times) ->
      IO.println(
          times.stream()
              .map("%.2f"::formatted)
              .collect(Collectors.joining(" | ", "| " + step + " | ", " |"))));
}

MirrorNode start(String site) throws IOException {
  Path pool = Files.createDirectory(Path.of("pool" + site, "files").toAbsolutePath());
  return MirrorNode.start(
      NodeConfig.of("n" + site)
          .withSocket(Path.of("n" + site).toAbsolutePath())
          .withVolumes(VolumeConfig.of(PoolConfig.ofDirectory("a", pool, Env.system())))
          .withScan(ScanConfig.NONE.withLast(Path.of("n" + site + ".json").toAbsolutePath())));
}

void measure(MirrorNode source, MirrorNode replica, String name, int mib) throws Exception {
  time(
      "create",
      () -> source.createVolume(VolumeChange.Create.of(name, (long) mib * MIB).withPools("a")),
      source,
      "create %s --size %dM --members 1".formatted(name, mib));
  write(source, name, mib, MIB, i -> (long) i * MIB);
  time("snapshot", () -> source.createSnapshot(name + "@s"), source, "snapshot " + name + "@s");
  time(
      "delete it",
      () -> source.deleteSnapshot(name + "@s"),
      source,
      "delete " + name + "@s --force");

  Optional<String> listen = Optional.of("127.0.0.1:10809").filter(_ -> name.equals("warm"));
  String grant = source.grantReplica(name, listen, List.of());
  Files.writeString(Path.of("grant"), grant);
  time(
      "first transfer",
      () -> {
        replica.replicate(VolumeReplication.Follow.of(name, grant).withInterval(Duration.ofDays(1)));
        replica.awaitTransfer(name);
      },
      replica,
      "replicate " + name + " --from grant --every 24h --wait");
  write(source, name, CHANGED_BLOCKS, BLOCK, _ -> (long) BLOCK * random.nextInt(mib * (MIB / BLOCK)));
  rest(mib);
  time(
      "transfer of 16 MiB of random blocks",
      () -> replica.awaitTransfer(name),
      replica,
      "replicate " + name + " --wait");
  time("status of the replica", replica::replications, replica, "status");
  rest(mib);
  time("demote", () -> source.demote(VolumeReplication.Demote.of(name)), source, "demote " + name);
  time(
      "promote, with its last transfer",
      () -> replica.promote(VolumeReplication.Promote.of(name)),
      replica,
      "promote " + name);
  replica.awaitInSync(name, Duration.ofMinutes(10));
}

/** Waits until the source allows another snapshot, because that wait is no part of a transfer. */
void rest(int mib) throws InterruptedException {
  Thread.sleep(Duration.ofMillis(1000 + 4L * mib));
}

void write(MirrorNode node, String name, int count, int bytes, IntToLongFunction offset)
    throws IOException {
  byte[] data = new byte[bytes];
  try (BlockDevice device = node.openVolume(name)) {
    for (int i = 0; i < count; i++) {
      random.nextBytes(data);
      device.write(offset.applyAsLong(i), ByteBuffer.wrap(data), WriteOption.NONE);
    }
    device.flush();
  }
}

void time(String step, Call api, MirrorNode node, String command) throws Exception {
  long start = System.nanoTime();
  if (usesCommand) {
    var words = new ArrayList<>(List.of(launcher));
    words.addAll(List.of(command.split(" ")));
    words.addAll(List.of("--socket", Path.of(node.name()).toAbsolutePath().toString()));
    Process process = new ProcessBuilder(words).redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    if (process.waitFor() != 0) {
      throw new IOException(command + ": " + output);
    }
  } else {
    api.run();
  }
  seconds.computeIfAbsent(step, _ -> new ArrayList<>()).add((System.nanoTime() - start) / 1e9);
}
