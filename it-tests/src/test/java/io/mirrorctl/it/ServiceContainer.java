package io.mirrorctl.it;

import com.github.dockerjava.api.command.InspectContainerResponse;
import com.github.dockerjava.api.model.Bind;
import com.github.dockerjava.api.model.ContainerNetwork;
import com.github.dockerjava.api.model.ExposedPort;
import com.github.dockerjava.api.model.RestartPolicy;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.it.ComposeFile.Service;
import java.io.IOException;
import java.util.List;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.containers.wait.strategy.AbstractWaitStrategy;
import org.testcontainers.utility.DockerImageName;

/**
 * A running container for one service of a compose file, with methods that inject container faults.
 */
final class ServiceContainer extends GenericContainer<ServiceContainer> {
  private static final int TIMEOUT_SECONDS = 300;

  private final Service service;
  private final ImmutableMap<String, Network> networks;

  /**
   * Creates the container.
   *
   * @param command the command to use instead of the one in the file
   * @param networks the networks, by their names in the file
   * @param binds the host directories for the volumes, and any additional bind mounts
   * @param user the user who runs the container, as {@code uid:gid}, or empty for the image's user
   */
  ServiceContainer(
      Service service,
      List<String> command,
      ImmutableMap<String, Network> networks,
      List<Bind> binds,
      String user) {
    super(DockerImageName.parse(service.image()));
    this.service = service;
    this.networks = networks;
    withCommand(command.toArray(String[]::new));
    withEnv(service.environment());
    withEnv("MIRRORCTL_JAVA_OPTS", "-Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1");
    withNetwork(networks.get(service.networks().getFirst()));
    withNetworkAliases(service.name());
    service.ports().forEach(port -> addExposedPort(containerPort(port)));
    waitingFor(
        new AbstractWaitStrategy() {
          @Override
          protected void waitUntilReady() {
            // Each caller waits for the condition that it needs.
          }
        });
    withCreateContainerCmdModifier(container -> {
      container
          .getHostConfig()
          .withBinds(binds)
          .withInit(service.init())
          .withRestartPolicy(RestartPolicy.onFailureRestart(0));
      if (!user.isEmpty()) {
        container.withUser(user);
      }
    });
  }

  private static int containerPort(String port) {
    return Integer.parseInt(port.substring(port.lastIndexOf(':') + 1));
  }

  @Override
  protected void containerIsCreated(String id) {
    service.networks().stream().skip(1).forEach(this::connect);
  }

  /** Sends SIGKILL to the container's processes. The engine then restarts the container. */
  void crash() throws IOException, InterruptedException {
    execInContainer("bash", "-c", "kill -9 -1");
  }

  /** Kills the container with SIGKILL, without a restart. */
  void kill() {
    dockerClient.killContainerCmd(getContainerId()).exec();
  }

  /** Sends SIGTERM to the container and returns its exit status. */
  int terminate() {
    dockerClient.stopContainerCmd(getContainerId()).withTimeout(TIMEOUT_SECONDS).exec();
    return state().getExitCodeLong().intValue();
  }

  /** Restarts the container after {@link #kill} or {@link #terminate}. */
  void startAgain() {
    dockerClient.startContainerCmd(getContainerId()).exec();
  }

  void pause() {
    dockerClient.pauseContainerCmd(getContainerId()).exec();
  }

  void resume() {
    dockerClient.unpauseContainerCmd(getContainerId()).exec();
  }

  /** Removes the container's interface from a network. */
  void disconnect(String network) {
    dockerClient
        .disconnectFromNetworkCmd()
        .withContainerId(getContainerId())
        .withNetworkId(networks.get(network).getId())
        .exec();
  }

  void connect(String network) {
    dockerClient
        .connectToNetworkCmd()
        .withContainerId(getContainerId())
        .withNetworkId(networks.get(network).getId())
        .withContainerNetwork(new ContainerNetwork().withAliases(service.name()))
        .exec();
  }

  /**
   * Returns the host port to which the container's first port is published. It changes with each
   * start.
   */
  int publishedPort() {
    var bindings = getCurrentContainerInfo().getNetworkSettings().getPorts().getBindings();
    return Integer.parseInt(
        bindings.get(new ExposedPort(getExposedPorts().getFirst()))[0].getHostPortSpec());
  }

  String name() {
    return service.name();
  }

  private InspectContainerResponse.ContainerState state() {
    return getCurrentContainerInfo().getState();
  }
}
