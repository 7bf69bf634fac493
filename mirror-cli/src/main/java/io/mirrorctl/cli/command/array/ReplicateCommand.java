package io.mirrorctl.cli.command.array;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.SizeConverters;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ConsoleProgressBar;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ReplicaStatus;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.VolumeReplication;
import io.mirrorctl.node.daemon.inventory.ClientCertificates;
import io.mirrorctl.node.daemon.inventory.ReplicaGrant;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code replicate} command, which sets up both sides of a replica. */
@Command(
    name = "replicate",
    description = {
      "Keep a replica of a volume at another site.",
      "At the source, --grant prints a secret with which one replica can read the volume. At the other site, --from"
          + " makes NAME a replica, which fetches the changes at each interval and keeps them as snapshots. Repeat the"
          + " command there to change its settings. To choose the snapshots that it keeps, run mirrorctl snapshot NAME --keep POLICY."
    },
    customSynopsis = {
      "mirrorctl replicate NAME --grant",
      "                           [--address HOST:PORT]... [--listen HOST:PORT]",
      "       mirrorctl replicate NAME [--from FILE [--force]] [--every TIME]",
      "                           [--max RATE] [--members N] [--wait]",
      "       mirrorctl replicate NAME --forget"
    },
    footer = {
      "",
      "Example: ssh h1 mirrorctl replicate db --grant | mirrorctl replicate db --from -"
    })
public final class ReplicateCommand extends NodeSubcommand {

  @Parameters(paramLabel = "NAME", description = "The volume or the replica.")
  private String name = "";

  @Option(
      names = "--grant",
      description = "Print a new grant for the volume. Its earlier grant stops working.")
  private boolean grant;

  @Option(
      names = "--address",
      paramLabel = "HOST:PORT",
      description =
          "With --grant, an address at which the replica reaches a node, for example through NAT. Repeat the option for several. Default: the nodes' own addresses.")
  private List<String> addresses = List.of();

  @Option(
      names = "--listen",
      paramLabel = "HOST:PORT",
      description =
          "With --grant on a single host that has no NBD port yet, the address of that port. Default: "
              + ClientCertificates.DEFAULT_ADDRESS
              + ".")
  private Optional<String> listen = Optional.empty();

  @Option(
      names = "--from",
      paramLabel = "FILE",
      description = "Follow the volume of the grant in this file; - means standard input.")
  private Optional<String> from = Optional.empty();

  @Option(
      names = "--every",
      paramLabel = "TIME",
      description = "The time between transfers, from 1m to 168h. Default: 15m.")
  private Optional<String> every = Optional.empty();

  @Option(
      names = "--max",
      paramLabel = "RATE",
      converter = SizeConverters.Rate.class,
      description =
          "The most that the source sends per second, such as 20M. Default: 0, which means no limit.")
  private @Nullable ByteSize max;

  @Option(
      names = "--members",
      paramLabel = "N",
      description =
          "The number of copies of each snapshot, from 1 to 8. Default: 2, or 1 if only one pool can take them.")
  private @Nullable Integer members;

  @Option(names = "--wait", description = "Start a transfer now, and wait until it has finished.")
  private boolean waits;

  @Option(
      names = "--force",
      description =
          "With --from, accept a volume that may not be the earlier one. The old snapshots then expire.")
  private boolean force;

  @Option(
      names = "--forget",
      description =
          "End the replication at this site, and revoke its grant. The received snapshots remain.")
  private boolean forget;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    String volume = array(name);
    boolean changes = from.isPresent() || every.isPresent() || max != null || members != null;
    if (Stream.of(grant, forget, changes || waits).filter(given -> given).count() != 1) {
      throw usage(
          "specify either --grant, or --forget, or the options of a replica, such as --from");
    }
    if (!grant && (!addresses.isEmpty() || listen.isPresent())) {
      throw usage("--address and --listen require --grant");
    }
    if (force && from.isEmpty()) {
      throw usage("--force requires --from");
    }
    if (forget) {
      return sendAndPrint(console, new VolumeReplication.End(volume));
    }
    if (grant) {
      printGrant(console, volume);
      return ExitCode.DONE;
    }
    ReplicaStatus status = null;
    if (changes) {
      VolumeReplication.Following result = send(console, request(volume));
      status = result.replica();
      console.note(
          "%s is a replica of %s%s",
          volume,
          status.peer().orElseThrow(),
          result.firstBytes().isPresent()
              ? "; the first transfer has about " + ByteSize.format(result.firstBytes().getAsLong())
              : "");
    }
    if (waits || status == null) {
      try (ConsoleProgressBar bar = console.progress(Env.system())) {
        status =
            node()
                .call(
                    new VolumeReplication.AwaitTransfer(volume),
                    VolumeCopy.Progress.class,
                    now ->
                        bar.update("receiving", (double) now.doneBytes(), "transfer of " + volume));
      }
    }
    console.print(ReplicaFormatter.of(status));
    return ExitCode.DONE;
  }

  private void printGrant(Console console, String volume) throws IOException, InterruptedException {
    String text;
    try {
      text = ClientCertificates.grant(node()::call, volume, addresses, listen);
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
    if (console.isHumanReadable()) {
      console.out().println(text);
    } else {
      console.print(CommandOutputReport.builder().data("grant", text).build());
    }
    console.checkOutputWritten();
  }

  private VolumeReplication.Follow request(String volume) throws IOException {
    Optional<String> text =
        from.isPresent() ? Optional.of(readGrant(from.get())) : Optional.empty();
    return parseArgument(() ->
        new VolumeReplication.Follow(
            volume,
            text,
            every.map(time -> DurationOptionParser.parse("--every", time)),
            max == null ? OptionalLong.empty() : OptionalLong.of(max.bytes()),
            members == null ? OptionalInt.empty() : OptionalInt.of(members),
            force));
  }

  private static String readGrant(String file) throws IOException {
    try (InputStream in = file.equals("-") ? System.in : Files.newInputStream(Path.of(file))) {
      return ReplicaGrant.decode(new String(in.readNBytes(ReplicaGrant.MAX_LENGTH + 1), UTF_8))
          .encode();
    }
  }
}
