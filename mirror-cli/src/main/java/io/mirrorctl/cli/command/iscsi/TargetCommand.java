package io.mirrorctl.cli.command.iscsi;

import io.mirrorctl.cli.command.base.NodeRequestCommandGroup;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.SizeConverters;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.GeneratedSecret;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetRecord;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.OptionalInt;
import picocli.CommandLine.ArgGroup;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code target} command, which manages the iSCSI targets that export arrays. */
@Command(
    name = "target",
    description = {
      "Export arrays to iSCSI initiators.",
      "Changes take effect immediately, even for connected initiators, and persist"
          + " across restarts."
    },
    synopsisSubcommandLabel = "COMMAND",
    subcommands = {
      TargetCommand.Create.class,
      TargetCommand.MapLun.class,
      TargetCommand.UnmapLun.class,
      TargetCommand.Allow.class,
      TargetCommand.Secret.class,
      TargetCommand.Deny.class,
      TargetCommand.Delete.class,
      TargetCommand.ListAll.class
    })
public final class TargetCommand extends NodeRequestCommandGroup {

  TargetCommand() {
    super("a target");
  }

  /** A command that changes an iSCSI target. */
  public abstract static class Change extends NodeSubcommand {
    @Parameters(
        index = "0",
        paramLabel = "IQN",
        description = "The target's name, such as iqn.2026-01.com.example:disks.")
    private String target;

    /**
     * Returns the change to apply to the target.
     *
     * @throws IllegalArgumentException if the options are invalid
     */
    public abstract TargetChangeRequest toRequest(String iqn);

    @Override
    protected final ExitCode run(Console console) throws IOException, InterruptedException {
      String outcome =
          send(console, new NodeRequest.ChangeTarget(parseArgument(() -> toRequest(target))))
              .text();
      CommandOutputReport.Builder report = CommandOutputReport.builder().data("done", outcome);
      outcome.lines().forEach(report::line);
      console.print(report.build());
      return ExitCode.DONE;
    }
  }

  @Command(name = "create", description = "Create a target with no LUNs and no allowed initiators.")
  public static final class Create extends Change {
    @Option(
        names = "--mode",
        paramLabel = "MODE",
        description =
            "All nodes of the cluster that have --iscsi serve the target at the same time. For each"
                + " LUN, one node is the master, which initiators prefer. MODE says what the others"
                + " do. active-active: they read and write too. active-standby: they accept"
                + " reservations, but no I/O. active-unavailable: they report the disk as"
                + " unavailable. proxy: they forward I/O to the master (see --interlink of mirrorctl"
                + " node). Without a mode, one node at a time serves the target.")
    private Optional<String> mode;

    @Option(
        names = "--balanced",
        description =
            "With active-active: initiators use all nodes equally. Slow if several nodes write to the"
                + " same part of an array.")
    private boolean balanced;

    @Override
    public TargetChangeRequest toRequest(String iqn) {
      if (balanced && !mode.equals(Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE.word()))) {
        throw new IllegalArgumentException("--balanced needs --mode active-active");
      }
      return new TargetChangeRequest.Create(
          iqn, mode.map(word -> IscsiTargetMultipathMode.of(word, balanced)));
    }
  }

  @Command(
      name = "map",
      description =
          "Export an array as a LUN of a target. The array becomes read-only for NBD"
              + " clients on every node. To change an option, unmap the LUN and map the array"
              + " again.")
  public static final class MapLun extends Change {
    @Parameters(
        index = "1",
        paramLabel = "ARRAY",
        description = "The array, which must be assembled.")
    private String array;

    @Option(
        names = "--lun",
        paramLabel = "N",
        description =
            "The LUN number, 0 to 255. By default, the array gets its previous number or"
                + " the lowest number that has never been used. A configuration file assigns new"
                + " numbers in list order. A number is not reassigned while a connected"
                + " initiator may still have the old disk open.")
    private Optional<Integer> lun;

    @ArgGroup private Provisioning provisioning;

    /** The mutually exclusive provisioning options. */
    static final class Provisioning {
      @Option(
          names = "--thin",
          description =
              "Let initiators deallocate blocks (UNMAP). This is the default if the disks"
                  + " support it.")
      private boolean thin;

      @Option(names = "--thick", description = "Do not let initiators deallocate blocks.")
      private boolean thick;
    }

    @Option(names = "--removable", description = "Initiators can eject the medium.")
    private boolean removable;

    @Option(names = "--read-only", description = "Initiators can only read.")
    private boolean readOnly;

    @Option(
        names = "--block-size",
        converter = SizeConverters.SectorBytes.class,
        paramLabel = "512|4096",
        description =
            "The logical block size in bytes. The default is the size that the LUN last"
                + " had, or else the array's sector size. Partition tables and file systems"
                + " depend on it.")
    private Optional<Integer> blockSize;

    @Option(
        names = "--shared-with-nbd",
        description =
            "Let NBD clients write too. NBD clients ignore the reservations and caches"
                + " of initiators. This option destroys data unless the programs on both"
                + " sides coordinate their writes.")
    private boolean sharedWithNbd;

    @Option(
        names = "--atomic",
        description =
            "Enable WRITE ATOMIC, which Linux 6.11 and later offer as RWF_ATOMIC. After a"
                + " crash or power failure, such a write of up to 256 blocks is either complete"
                + " or absent. Each one costs three consecutive durable writes. The LUN is"
                + " smaller than the array by about 1 MiB per node slot, and the array cannot"
                + " grow until you unmap the LUN.")
    private boolean atomic;

    @Option(
        names = "--force",
        description =
            "With --atomic, overwrite data at the end of the array. With --moved, clear"
                + " reservations that may be outdated.")
    private boolean force;

    @ArgGroup private DiskOrigin origin;

    /**
     * The mutually exclusive options that state whether a LUN's disks were moved from another node
     * or copied from another LUN.
     */
    static final class DiskOrigin {
      @Option(
          names = "--moved",
          description =
              "The disks have moved here from another node. The LUN keeps its number, WWID"
                  + " and block size, and any reservations that are recorded on the disks.")
      private boolean moved;

      @Option(
          names = "--copy",
          description =
              "The disks are a copy of another LUN's disks. This LUN gets a new WWID, so"
                  + " that hosts do not treat the two as one disk. It keeps the block size and has"
                  + " no reservations.")
      private boolean copy;
    }

    @Override
    public TargetChangeRequest toRequest(String iqn) {
      return new TargetChangeRequest.Map(
          iqn,
          array(array),
          optional(lun),
          Optional.ofNullable(provisioning).map(one -> one.thin && !one.thick),
          removable,
          readOnly,
          optional(blockSize),
          sharedWithNbd,
          atomic,
          force,
          origin != null && origin.moved,
          origin != null && origin.copy);
    }

    private static OptionalInt optional(Optional<Integer> number) {
      return number.map(OptionalInt::of).orElse(OptionalInt.empty());
    }
  }

  @Command(
      name = "unmap",
      description =
          "Remove a LUN from a target immediately, even if initiators are using it."
              + " When the command returns, none of their requests is in flight. The array"
              + " keeps its data, but its reservations are cleared.")
  static final class UnmapLun extends Change {
    @Parameters(index = "1", paramLabel = "LUN", description = "The LUN number.")
    private int lun;

    @Override
    public TargetChangeRequest toRequest(String iqn) {
      return new TargetChangeRequest.Unmap(iqn, lun);
    }
  }

  @Command(
      name = "allow",
      description = {
        "Allow an initiator to log in to a target. Replaces earlier settings for this initiator.",
        "Without --chap-user, the command generates a CHAP secret, stores it for all nodes, and"
            + " prints it with the initiator's settings. Repeating the command keeps that secret. A"
            + " node with --insecure iscsi generates none."
      })
  public static final class Allow extends Change {
    @Parameters(
        index = "1",
        paramLabel = "INITIATOR",
        description =
            "The initiator's name, as in /etc/iscsi/initiatorname.iscsi on Linux. Use the"
                + " word any to allow every initiator that knows the secret.")
    private String initiator;

    @Option(
        names = "--chap-user",
        paramLabel = "U",
        description = "Use this CHAP user and your own secret instead of generated ones.")
    private Optional<String> user;

    @Option(
        names = "--chap-secret-file",
        paramLabel = "FILE",
        description =
            "File with the user's secret as its only line, 12 to 255 bytes. Only its owner may have"
                + " access. Nodes read it at each login, so each node with --iscsi needs it at this"
                + " path.")
    private Optional<Path> secret;

    @Option(
        names = "--mutual-user",
        paramLabel = "U",
        description = "Authenticate the target to the initiator as this user (mutual CHAP).")
    private Optional<String> mutualUser;

    @Option(
        names = "--mutual-secret-file",
        paramLabel = "FILE",
        description = "File with the target's secret, which must differ from the initiator's.")
    private Optional<Path> mutualSecret;

    @Override
    public TargetChangeRequest toRequest(String iqn) {
      return new TargetChangeRequest.Allow(
          iqn,
          initiator,
          chapCredential("--chap-user", user, "--chap-secret-file", secret),
          chapCredential("--mutual-user", mutualUser, "--mutual-secret-file", mutualSecret));
    }

    private static Optional<TargetRecord.ChapCredential> chapCredential(
        String userOption, Optional<String> user, String fileOption, Optional<Path> file) {
      if (user.isPresent() != file.isPresent()) {
        throw new IllegalArgumentException(
            "%s and %s must be used together".formatted(userOption, fileOption));
      }
      return user.map(name ->
          new TargetRecord.ChapCredential(
              name, file.orElseThrow().toAbsolutePath().normalize().toString()));
    }
  }

  @Command(
      name = "secret",
      description = "Print the CHAP secret that was generated for an initiator.")
  static final class Secret extends NodeSubcommand {
    @Parameters(index = "0", paramLabel = "IQN", description = "The target's name.")
    private String target = "";

    @Parameters(
        index = "1",
        paramLabel = "INITIATOR",
        description = "The initiator's name, or the word any.")
    private String initiator = "";

    @Option(
        names = "--new",
        description =
            "Generate a new secret, which replaces the initiator's CHAP settings. Its sessions"
                + " continue, but its next login needs the new secret.")
    private boolean replace;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      GeneratedSecret chap =
          send(
              console, parseArgument(() -> new NodeRequest.ChapSecret(target, initiator, replace)));
      console.print(
          CommandOutputReport.builder()
              .data("chapUser", chap.user())
              .data("secret", chap.secret())
              .line(chap.secret())
              .build());
      return ExitCode.DONE;
    }
  }

  @Command(
      name = "deny",
      description =
          "Revoke an initiator's access to a target and close its sessions. After the"
              + " command returns, no request from that initiator can take effect.")
  static final class Deny extends Change {
    @Parameters(
        index = "1",
        paramLabel = "INITIATOR",
        description =
            "The initiator's name, or the word any for all initiators that are not"
                + " allowed by name.")
    private String initiator;

    @Override
    public TargetChangeRequest toRequest(String iqn) {
      return new TargetChangeRequest.Deny(iqn, initiator);
    }
  }

  @Command(
      name = "delete",
      description = "Delete a target that no initiator uses. Its arrays keep their data.")
  static final class Delete extends Change {
    @Override
    public TargetChangeRequest toRequest(String iqn) {
      return new TargetChangeRequest.Delete(iqn);
    }
  }

  @Command(
      name = "list",
      description = "Show the targets with their LUNs, allowed initiators and sessions.")
  static final class ListAll extends NodeSubcommand {
    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      console.print(TargetStatusFormatter.list(console, send(console, new NodeRequest.Targets())));
      return ExitCode.DONE;
    }
  }
}
