package io.mirrorctl.attach.failover;

import com.google.common.collect.Streams;
import io.mirrorctl.attach.BlockDeviceBackend;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import java.io.IOException;
import java.io.StringReader;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * What {@code attach --failover} stores on a host for the supervisor.
 *
 * @param mount empty if the units use the raw device
 * @param units the units to start, in this order
 * @param boundUnits the units that may run only under the guard: {@code units}, and those that they
 *     activate or consist of
 * @param via the backend, if the user has chosen one
 * @param nodes the nodes that the user has listed, or that were known at the installation
 * @param socket the control socket of the node that knows the current nodes; empty if the user has
 *     listed them
 * @param host this host's name in the cluster; empty if an earlier release has written the file
 * @param revision see {@link FailoverSettings#revision}
 */
public record FailoverConfig(
    String array,
    UUID uuid,
    Optional<Mount> mount,
    List<String> units,
    List<String> boundUnits,
    Optional<ServiceAddress> address,
    Optional<BlockDeviceBackend> via,
    Nodes nodes,
    Optional<Path> socket,
    Optional<String> host,
    Optional<Health> health,
    long revision) {
  /** The directory of the stored configurations. */
  public static final String DIRECTORY = "/etc/mirrorctl";

  /** A mount point, and the name of its unit. */
  public record Mount(Path directory, String unit) {}

  /** The nodes that serve an array, and the certificates for connecting to them. */
  public record Nodes(List<NbdUri> uris, NbdClientTls tls) {
    /** Returns a client for each node. The caller closes them. */
    public List<FailoverClient> clients(Env env) {
      NbdClientConfig config = NbdClientConfig.DEFAULT.withTls(tls.withHostPolicy());
      return uris.stream().map(uri -> new FailoverClient(uri, config, env)).toList();
    }

    /** Returns the nodes without the name of the array, which a lease does not need. */
    Nodes withoutExport() {
      return new Nodes(
          uris.stream()
              .map(uri ->
                  new NbdUri(
                      uri.tls(), uri.address(), "", uri.tlsHostname(), false, uri.localSocket()))
              .toList(),
          tls);
    }

    private void store(Properties values) {
      values.setProperty(
          "nodes", uris.stream().map(NbdUri::toString).collect(Collectors.joining("\n")));
      tls.authorities().ifPresent(file -> values.setProperty("tls-ca", file.toString()));
      tls.certificate().ifPresent(file -> values.setProperty("tls-cert", file.toString()));
      tls.key().ifPresent(file -> values.setProperty("tls-key", file.toString()));
    }

    private static Nodes load(Properties values) {
      return new Nodes(
          required(values, "nodes").lines().map(NbdUri::parse).toList(),
          new NbdClientTls(
              optional(values, "tls-ca").map(Path::of),
              optional(values, "tls-cert").map(Path::of),
              optional(values, "tls-key").map(Path::of),
              true));
    }

    String encode() throws IOException {
      var values = new Properties();
      store(values);
      return format(values);
    }

    static Nodes decode(String text) throws IOException {
      return load(parse(text));
    }
  }

  /** Returns the path of an array's configuration file. */
  public static String file(String array) {
    return DIRECTORY + "/failover-" + array + ".conf";
  }

  /** Returns the arrays that have a {@link #file} in a host's {@link #DIRECTORY}, by name. */
  public static List<String> arraysIn(Path directory) throws IOException {
    if (!Files.isDirectory(directory)) {
      return List.of();
    }
    try (var files = Files.newDirectoryStream(directory, "failover-*.conf")) {
      return Streams.stream(files)
          .map(file -> file.getFileName().toString().replaceAll("^failover-|\\.conf$", ""))
          .sorted()
          .toList();
    }
  }

  /** Returns the unit that is active while this host holds an array or stands by for it. */
  public static String candidateUnit(String array) {
    return "mirrorctl-failover@" + array + ".service";
  }

  /** Returns the unit that is active while this host may run an array's services. */
  public static String guardUnit(String array) {
    return "mirrorctl-guard@" + array + ".service";
  }

  /** Returns the nodes that the supervisor has discovered last, or else the configured ones. */
  public Nodes currentNodes() throws IOException {
    Optional<String> known = FailoverDirectory.of(array).read(FailoverDirectory.File.NODES);
    return known.isPresent() ? Nodes.decode(known.get()) : nodes;
  }

  /** Returns the settings that must be the same on all hosts. */
  public FailoverSettings settings() {
    return new FailoverSettings(
        mount.map(one -> one.directory().toString()),
        units,
        address.map(ServiceAddress::toString),
        health,
        revision);
  }

  /**
   * Returns this configuration after a change of the settings, which keeps the mount.
   *
   * @throws IllegalArgumentException if the address is invalid
   */
  public FailoverConfig with(FailoverSettings next, List<String> nextBound) {
    return new FailoverConfig(
        array,
        uuid,
        mount,
        next.units(),
        nextBound,
        next.address().map(ServiceAddress::parse),
        via,
        nodes,
        socket,
        host,
        next.health(),
        next.revision());
  }

  /** Returns the configuration in the format of {@link Properties}. */
  public String encode() throws IOException {
    var values = new Properties();
    values.setProperty("uuid", uuid.toString());
    mount.ifPresent(value -> {
      values.setProperty("at", value.directory().toString());
      values.setProperty("mount-unit", value.unit());
    });
    health.ifPresent(value -> {
      values.setProperty("health", value.command());
      values.setProperty("health-timeout", Long.toString(value.timeout().toSeconds()));
    });
    if (revision > 0) {
      values.setProperty("revision", Long.toString(revision));
    }
    values.setProperty("start", String.join(" ", units));
    values.setProperty("bound", String.join(" ", boundUnits));
    address.ifPresent(value -> values.setProperty("address", value.toString()));
    via.ifPresent(value -> values.setProperty("via", value.name()));
    socket.ifPresent(value -> values.setProperty("socket", value.toString()));
    host.ifPresent(value -> values.setProperty("host", value));

    nodes.store(values);
    return format(values);
  }

  /** Parses the result of {@link #encode}. */
  public static FailoverConfig decode(String array, String text) throws IOException {
    try {
      Properties values = parse(text);
      return new FailoverConfig(
          array,
          UUID.fromString(required(values, "uuid")),
          optional(values, "at").map(at -> new Mount(Path.of(at), required(values, "mount-unit"))),
          words(required(values, "start")),
          words(required(values, "bound")),
          optional(values, "address").map(ServiceAddress::parse),
          optional(values, "via").map(BlockDeviceBackend::valueOf),
          Nodes.load(values),
          optional(values, "socket").map(Path::of),
          optional(values, "host"),
          optional(values, "health")
              .map(command ->
                  new Health(
                      command,
                      Duration.ofSeconds(Long.parseLong(required(values, "health-timeout"))))),
          optional(values, "revision").map(Long::parseLong).orElse(0L));
    } catch (IllegalArgumentException e) {
      throw new IOException(
          "%s is damaged (%s); run mirrorctl detach %s --forget --force, and repeat attach --failover"
              .formatted(file(array), e.getMessage(), array),
          e);
    }
  }

  private static List<String> words(String text) {
    return text.isBlank() ? List.of() : List.of(text.strip().split(" +"));
  }

  private static Optional<String> optional(Properties values, String key) {
    return Optional.ofNullable(values.getProperty(key));
  }

  private static String required(Properties values, String key) {
    return optional(values, key)
        .orElseThrow(() -> new IllegalArgumentException(key + " is missing"));
  }

  private static Properties parse(String text) throws IOException {
    var values = new Properties();
    values.load(new StringReader(text));
    return values;
  }

  /** Formats the values without the comment that contains the date. */
  private static String format(Properties values) throws IOException {
    var text = new StringWriter();
    values.store(text, null);
    return text.toString().replaceFirst("^#.*\n", "");
  }
}
