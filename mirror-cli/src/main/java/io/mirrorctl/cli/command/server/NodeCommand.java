package io.mirrorctl.cli.command.server;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.net.HostAndPort;
import io.mirrorctl.attach.AttachmentProblemFinder;
import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.command.config.NodeConfigFile;
import io.mirrorctl.cli.host.StateDirectory;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.setup.PoolRemounter;
import io.mirrorctl.cli.setup.UnprotectedClusterCheck;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayNameValidator;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.OptionalInt;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.ParseResult;

/** The {@code node} command, which runs a node until it receives SIGTERM. */
@Command(
    name = "node",
    description = {
      "Run a node, which serves arrays, until SIGTERM.",
      "When the node is ready, it prints one line: ready name=... socket=... nbd=...,"
          + " followed by iscsi=..., http=... and zookeeper=... where they apply.",
      "On SIGTERM, the node waits for the attachments on this host to write back their"
          + " data, finishes its requests, stops its arrays and leaves the cluster. If it cannot"
          + " leave in time, it exits with status 1 and the other nodes treat it as dead."
    })
public final class NodeCommand extends DiskSubcommand {
  /** The port that IANA has registered for iSCSI. */
  private static final int ISCSI_PORT = 3260;

  @Option(
      names = "--config",
      paramLabel = "FILE",
      description = {
        "Read options from this YAML file, as KEY: VALUE, where KEY is the option name"
            + " without the leading dashes. The command line takes precedence. The file can also"
            + " define disks, pools, arrays and targets; see mirrorctl help config."
      })
  private Optional<Path> config;

  @Option(
      names = "--name",
      paramLabel = "NAME",
      description =
          "The node's name (required). It must be unique in the cluster and must not change.")
  private Optional<String> name;

  @Option(
      names = "--nbd",
      paramLabel = "ADDR",
      description =
          "Export the arrays over NBD at host:port or unix:PATH. Port 0 selects a free port."
              + " May be repeated. :port without a host listens on every interface; see --allow."
              + " A TCP address needs --tls-cert, --tls-key and --tls-ca, even on 127.0.0.1. A Unix socket needs only write permission.")
  private List<String> nbd = new ArrayList<>();

  @Option(
      names = "--iscsi",
      paramLabel = "ADDR",
      description =
          "Accept iSCSI logins at host or host:port. The default port is 3260. May be"
              + " repeated. Use the target command to configure LUNs and access rights; see also"
              + " --iscsi-allow.")
  private List<String> iscsi = new ArrayList<>();

  @Option(
      names = "--iscsi-allow",
      paramLabel = "ADDR",
      description =
          "Accept iSCSI connections only from this address or network. May be repeated. --allow"
              + " then applies only to NBD, so that initiators cannot bypass CHAP through NBD."
              + " Default: the same as --allow.")
  private List<String> iscsiAllow = new ArrayList<>();

  @Option(
      names = "--iscsi-sessions",
      paramLabel = "N",
      description =
          "The maximum number of concurrent iSCSI sessions. Each path from a host to a target"
              + " uses one. Default: one per MiB of the node's heap, and at least 64.")
  private Optional<Integer> iscsiSessions;

  @Mixin private InterlinkOptions interlink;

  @Option(
      names = "--socket",
      paramLabel = "PATH",
      description = "The control socket. Default: $MIRRORCTL_SOCKET, or the standard path.")
  private Optional<Path> socket;

  @Mixin private HttpOption http;

  @Mixin private NbdListenOptions listenOptions;

  @Option(
      names = "--assemble",
      paramLabel = "NAME=DISK,DISK",
      description =
          "Start this array before serving. If that fails, the node does not start. Write a comma"
              + " inside a DISK as \\, and a backslash as \\\\. May be repeated.")
  private List<String> assemble = new ArrayList<>();

  @Option(
      names = "--run",
      description = "Start the arrays given by --assemble even if members are missing.")
  private boolean run;

  @Option(
      names = "--readonly",
      description = "Never write to the disks of the arrays given by --assemble.")
  private boolean readOnly;

  @Option(
      names = "--force",
      description =
          "Start the clustered arrays given by --assemble for this node alone or, with"
              + " --cluster, take them from another owner that is inactive. This destroys"
              + " data if another node uses them.")
  private boolean force;

  @Option(
      names = "--coherent",
      description =
          "Serialize requests from different nodes to the same block, for the arrays given by"
              + " --assemble. All nodes must use the same setting. For arrays in a configuration"
              + " file, use the key coherent.")
  private boolean coherent;

  @Option(
      names = "--disk-timeout",
      paramLabel = "TIME|off",
      description =
          "Fail a disk that has not responded for this long. The default is 30s; off disables"
              + " the timeout. A shared array waits at most 20s, then fails a local disk on all"
              + " nodes. The last in-sync disk is never failed, but requests fail if its server is"
              + " unresponsive for 60s or refuses connections for 30s.")
  private Optional<String> diskTimeout;

  @Option(
      names = "--auto-re-add",
      paramLabel = "on|off",
      description =
          "Re-add a disk automatically when it returns after a timeout, a lost connection, a"
              + " shutdown of its server or a full file system. The default is on. A shared array"
              + " does so only if this is on for all nodes that use it.")
  private Optional<String> autoReAdd;

  @Option(
      names = "--write-cache",
      paramLabel = "on|off",
      description =
          "Acknowledge the writes of iSCSI initiators and NBD clients before they are durable. A"
              + " power failure can then lose writes without an error. The default is off. Attached"
              + " devices always use the cache, because they repeat lost writes.")
  private Optional<String> writeCache;

  @Option(
      names = "--replace-after",
      paramLabel = "TIME|off",
      description =
          "Replace a member of a volume in another pool after it has been unreachable or out of"
              + " space for this long. The default is 30m; off disables automatic replacement."
              + " Use the same value on all nodes.")
  private Optional<String> replaceAfter;

  @Mixin private ClusterOptions cluster;

  @Mixin private InsecureOption insecure;

  @Option(
      names = "--check",
      description = "Validate the options and the configuration file without starting the node.")
  private boolean check;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    NodeConfig config =
        this.config.isPresent()
            ? config(this.config.get(), console)
            : config(ScanConfig.NONE, List.of(), List.of());
    if (check) {
      NodeDaemon.check(config);
      for (WantedTarget target : config.targets().wanted()) {
        target.secretFileProblems().forEach(text -> console.note("%s", text));
      }
      console.print(
          CommandOutputReport.builder()
              .line("A node can start with this configuration.")
              .data("usable", true)
              .build());
      return ExitCode.DONE;
    }
    HttpOption.warnIfExposed(config.http(), console);

    var lifecycle = new NodeLifecycle(console);
    ServerLifecycle.onShutdown(lifecycle::onShutdown);
    config.volumes().pools().stream()
        .filter(pool -> !pool.isServed())
        .forEach(pool -> PoolRemounter.watch(pool.uuid(), Path.of(pool.location()), Env.system()));
    NodeDaemon node = lifecycle.start(config);
    AttachmentProblemFinder.reportThrough(node, UnprotectedClusterCheck.of(config, Env.system()));
    ServerLifecycle.serve(node.readyLine(), console);
    return ExitCode.DONE;
  }

  /**
   * Returns the configuration from the command line. Options that the command line omits are taken
   * from the configuration file.
   */
  private NodeConfig config(Path path, Console console) throws IOException {
    NodeConfigFile file = NodeConfigFile.read(path, spec());
    ParseResult typed = spec().commandLine().getParseResult();
    List<String> all = new ArrayList<>(typed.originalArgs());
    all.addAll(file.argumentsNotOverridden(typed::hasMatchedOption));
    try {
      var _ = spec().root().commandLine().parseArgs(all.toArray(String[]::new));
      NodeConfig config = config(file.scan(), file.targets(), file.pools());
      // If --assemble is given, --coherent applies to those arrays, and no note is needed.
      if (coherent && assemble.isEmpty()) {
        file.coherentKeyWarnings(config.scan().arrays()).forEach(text -> console.note("%s", text));
      }
      return config;
    } catch (ParameterException e) {
      throw new ParameterException(e.getCommandLine(), file.withLocations(e.getMessage()), e);
    }
  }

  private NodeConfig config(ScanConfig scan, List<WantedTarget> targets, List<PoolConfig> pools)
      throws IOException {
    String nodeName =
        name.orElseThrow(() ->
            usage(
                "Missing required option: '--name=NAME', or the 'name' key in the --config file"));
    if (nodeName.isEmpty() || nodeName.chars().anyMatch(c -> c <= ' ' || c == 127)) {
      throw usage("the node's --name \"%s\" is empty or contains whitespace", nodeName);
    }
    try {
      List<NodeRequest.Assemble> arrays = assemble.stream().map(this::toAssemble).toList();
      List<Endpoint> addresses = NbdListenOptions.addresses(nbd);
      if (!addresses.isEmpty()) {
        var _ = listenOptions.server(addresses, insecure.protocols());
      }
      return new NodeConfig(
          nodeName,
          socket
              .map(path -> path.toAbsolutePath().normalize())
              .or(() -> Optional.of(ControlSocketFile.defaultPath())),
          addresses,
          listenOptions.tls(),
          diskTls().withHostPolicy(),
          cluster.config(nodeName),
          arrays,
          scan.without(arrays).withLast(lastDisksFile(nodeName)),
          http.address(),
          listenOptions.allowed(),
          new TargetConfig(
              iscsi.stream().map(NodeCommand::portal).toList(),
              Optional.of(nodeStatePath("targets", nodeName)),
              interlink.config(),
              maxSessions(),
              targets,
              NbdListenOptions.parseRanges("--iscsi-allow", iscsiAllow)),
          diskTimeout.map(NodeCommand::diskTimeout).orElse(ArrayOptions.DISK_TIMEOUT),
          NodeConfigFile.toSettings(spec().commandLine().getParseResult()),
          autoReAdd.map(text -> isOn("--auto-re-add", text)).orElse(true),
          new VolumeConfig(
              pools,
              replaceAfter
                  .map(NodeCommand::replaceAfter)
                  .orElse(VolumeConfig.DEFAULT.replaceAfter())),
          writeCache.map(text -> isOn("--write-cache", text)).orElse(false),
          insecure.protocols());
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
  }

  private OptionalInt maxSessions() {
    checkArgument(iscsiSessions.orElse(1) > 0, "--iscsi-sessions takes a number above 0");
    return iscsiSessions.map(OptionalInt::of).orElse(OptionalInt.empty());
  }

  /**
   * Returns the file that records the node's disks. Nodes with the same name share the file, so
   * each can overwrite what another has written. The file's contents are verified before use.
   */
  private static Path lastDisksFile(String node) throws CommandException {
    Path file = nodeStatePath("nodes", node);
    return file.resolveSibling(file.getFileName() + ".json");
  }

  private static Path nodeStatePath(String kind, String node) throws CommandException {
    return StateDirectory.forCurrentUser()
        .resolve(kind)
        .resolve(URLEncoder.encode(node, StandardCharsets.UTF_8));
  }

  private static Endpoint.Tcp portal(String text) {
    try {
      HostAndPort address = HostAndPort.fromString(text).withDefaultPort(ISCSI_PORT);
      checkArgument(!text.isBlank(), "an empty address would listen on every interface");
      return new Endpoint.Tcp(address.getHost(), address.getPort());
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "--iscsi requires an address or host:port, not " + text, e);
    }
  }

  private static boolean isOn(String option, String text) {
    return switch (text.toLowerCase(Locale.ROOT)) {
      case "on", "true" -> true;
      case "off", "false" -> false;
      default -> throw new IllegalArgumentException(option + " must be on or off, not " + text);
    };
  }

  private static Optional<Duration> replaceAfter(String text) {
    return text.equalsIgnoreCase("off")
        ? Optional.empty()
        : Optional.of(DurationOptionParser.parse("--replace-after", text));
  }

  private static Duration diskTimeout(String text) {
    return text.equalsIgnoreCase("off")
        ? Duration.ZERO
        : DurationOptionParser.parse("--disk-timeout", text);
  }

  private NodeRequest.Assemble toAssemble(String text) {
    AssembleOption option = AssembleOption.parse(text);
    return new NodeRequest.Assemble(
        ArrayNameValidator.check(option.name()),
        disks(option.disks()),
        run,
        readOnly,
        force,
        coherent);
  }
}
