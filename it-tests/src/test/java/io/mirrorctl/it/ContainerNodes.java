package io.mirrorctl.it;

import com.github.dockerjava.api.model.AccessMode;
import com.github.dockerjava.api.model.Bind;
import com.github.dockerjava.api.model.Volume;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.cli.soak.SoakNodeConnections;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.it.ComposeFile.Service;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import org.testcontainers.containers.Network;
import org.testcontainers.lifecycle.Startables;

/**
 * The services of a compose file, running as containers: nodes ({@code n1} and so on) that share
 * the array {@code vol}, ZooKeeper servers ({@code zk1} and so on), and optionally disk servers.
 */
final class ContainerNodes extends SoakNodeConnections {
  static final String ARRAY = "vol";

  private final Path directory;
  private final ComposeFile compose;
  private final Duration sessionTimeout;
  private final ImmutableMap<String, Network> networks;
  private final Map<String, ServiceContainer> containers = new LinkedHashMap<>();

  private ContainerNodes(Path directory, ComposeFile compose, Duration sessionTimeout) {
    super(ARRAY, Env.system());
    this.directory = directory;
    this.compose = compose;
    this.sessionTimeout = sessionTimeout;
    var builder = ImmutableMap.<String, Network>builder();
    compose
        .networks()
        .forEach((name, internal) ->
            builder.put(
                name,
                Network.builder()
                    .createNetworkCmdModifier(command -> command.withInternal(internal))
                    .build()));
    networks = builder.buildOrThrow();
  }

  /**
   * Starts all services.
   *
   * @param directory the parent of the directories that are created for each volume of the file and
   *     for the sockets of each node
   */
  static ContainerNodes start(Path directory, ComposeFile compose, Duration sessionTimeout)
      throws IOException {
    var nodes = new ContainerNodes(directory, compose, sessionTimeout);
    try {
      List<String> prerequisites =
          compose.services().values().stream()
              .flatMap(service -> service.prerequisites().stream())
              .toList();
      for (Service service : compose.services().values()) {
        if (prerequisites.contains(service.name())) {
          nodes.runToCompletion(service);
        } else {
          nodes.containers.put(service.name(), nodes.container(service));
        }
      }
      Startables.deepStart(nodes.containers.values()).join();
      return nodes;
    } catch (IOException | RuntimeException e) {
      nodes.close();
      throw e;
    }
  }

  private void runToCompletion(Service service) throws IOException {
    List<Object> command = new ArrayList<>(List.of("docker", "run", "--rm", "--network=none"));
    binds(service).forEach(bind -> command.add("--volume=" + bind));
    if (!user().isEmpty()) {
      command.add("--user=" + user());
    }
    List<String> words = service.entrypoint();
    command.addAll(List.of("--entrypoint=" + words.getFirst(), service.image()));
    command.addAll(words.subList(1, words.size()));
    command.addAll(service.command());
    Tool.of(command).run();
  }

  private List<Bind> binds(Service service) throws IOException {
    List<Bind> binds = new ArrayList<>();
    for (String volume : service.volumes()) {
      String[] parts = volume.split(":", -1);
      Path source =
          parts[0].startsWith(".")
              ? compose.directory().resolve(parts[0]).normalize()
              : shared(directory.resolve(parts[0]));
      binds.add(
          new Bind(
              source.toString(),
              new Volume(parts[1]),
              parts.length > 2 ? AccessMode.ro : AccessMode.rw));
    }
    return binds;
  }

  private ServiceContainer container(Service service) throws IOException {
    List<Bind> binds = binds(service);
    List<String> command = new ArrayList<>(service.command());
    if (service.name().startsWith("n")) {
      command.addAll(List.of("--session-timeout", sessionTimeout.toSeconds() + "s"));
      Path sockets = shared(directory.resolve(service.name()));
      binds.add(new Bind(sockets.toString(), new Volume("/run/mirrorctl")));
    }
    return new ServiceContainer(service, command, networks, binds, user());
  }

  /** Returns a directory that is writable by the image's user. */
  static Path shared(Path path) throws IOException {
    if (!Files.exists(path)) {
      Files.createDirectory(path);
      Files.setPosixFilePermissions(path, PosixFilePermissions.fromString("rwxrwxrwx"));
    }
    return path;
  }

  /**
   * Returns the user to run the containers as. Only root may use the control sockets of other
   * users.
   */
  static String user() throws IOException {
    Object id = Files.getAttribute(Path.of("/proc/self"), "unix:uid");
    return id.equals(0)
        ? ""
        : "%s:%s".formatted(id, Files.getAttribute(Path.of("/proc/self"), "unix:gid"));
  }

  @Override
  public int count() {
    return (int) compose.services().keySet().stream().filter(name -> name.startsWith("n")).count();
  }

  @Override
  protected Path controlSocket(int node) {
    return directory.resolve(name(node)).resolve("node.sock");
  }

  @Override
  protected Path nbdSocket(int node) {
    return directory.resolve(name(node)).resolve("node.sock.d/nbd");
  }

  /** Returns the directory with the certificate of a client, in the layout of libnbd. */
  Path clientCertificates() {
    return directory.resolve("secrets/client");
  }

  ServiceContainer service(String name) {
    return containers.get(name);
  }

  ServiceContainer node(int node) {
    return containers.get(name(node));
  }

  /** Replaces a node's container with a new one, as in an upgrade. */
  void replace(int node) throws IOException {
    ServiceContainer old = node(node);
    int status = old.terminate();
    if (status != 0) {
      throw new AssertionError("status %d of %s: %s".formatted(status, old.name(), old.getLogs()));
    }
    old.stop();
    ServiceContainer next = container(compose.services().get(old.name()));
    containers.put(old.name(), next);
    next.start();
  }

  /** Waits until the ZooKeeper ensemble has a leader, and returns it. */
  ServiceContainer leader() throws InterruptedException {
    var leader = new AtomicReference<ServiceContainer>();
    await(
        "the ensemble has a leader",
        () -> {
          containers.values().stream()
              .filter(server -> server.name().startsWith("zk") && server.isRunning())
              .filter(server -> mode(server).contains("Mode: leader"))
              .findFirst()
              .ifPresent(leader::set);
          return leader.get() != null;
        });
    return leader.get();
  }

  private static String mode(ServiceContainer server) {
    try {
      return server
          .execInContainer(
              "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/2181; echo srvr >&3; timeout 5 cat <&3")
          .getStdout();
    } catch (IOException e) {
      return "";
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  /** Returns the output of all containers, for use in a failure message. */
  String logs() {
    var text = new StringBuilder();
    containers.forEach((name, container) ->
        text.append("--- ").append(name).append('\n').append(container.getLogs()));
    return text.toString();
  }

  @Override
  public void close() {
    containers.values().forEach(ServiceContainer::stop);
    networks.values().forEach(Network::close);
  }
}
