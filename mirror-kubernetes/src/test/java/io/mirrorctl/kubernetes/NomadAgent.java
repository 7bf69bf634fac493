package io.mirrorctl.kubernetes;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.node.host.ExternalProgramRunner;
import io.mirrorctl.node.host.ExternalProgramRunner.ProgramFailedException;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/**
 * A Nomad development agent that is isolated from the host. It has only a loopback interface, and
 * sees neither the host's cgroups nor its processes. It requires root.
 */
final class NomadAgent implements Closeable {
  private static final String CONFIGURATION =
      """
      # The path is short, because Nomad creates sockets in this directory.
      data_dir = "/run/nomad"
      log_level = "info"
      disable_update_check = true
      consul {
        auto_advertise = false
        client_auto_join = false
        server_auto_join = false
      }
      client {
        cpu_total_compute = 1000
        options = {
          "driver.allowlist" = "raw_exec"
          "fingerprint.denylist" = "env_aws,env_azure,env_digitalocean,env_gce,consul,vault"
        }
      }
      """;

  /**
   * Runs the agent until the input is closed, which happens however the JVM exits. The shell is the
   * first process of its namespace, so the kernel kills all tasks when it exits.
   */
  private static final String SCRIPT =
      """
      ip link set lo up
      umount --lazy /sys/fs/cgroup
      mount -t tmpfs none /run
      touch isolated
      TMPDIR=/run "$0" agent -dev -config agent.hcl &
      cat <&0 >/dev/null &
      wait -n
      """;

  private final Path home;
  private final String program;
  private final Process agent;

  private NomadAgent(Path home, String program) throws IOException {
    this.home = Files.createDirectories(home);
    this.program = program;
    Files.writeString(home.resolve("agent.hcl"), CONFIGURATION);
    List<String> command =
        withoutEnvironment(
            "unshare",
            "--mount",
            "--propagation=private",
            "--net",
            "--pid",
            "--mount-proc",
            "--kill-child",
            "bash",
            "-ec");
    command.addAll(List.of(SCRIPT, program));
    agent =
        new ProcessBuilder(command)
            .directory(home.toFile())
            .redirectErrorStream(true)
            .redirectOutput(home.resolve("log").toFile())
            .start();
  }

  /** Starts an agent, whose commands fail until it is ready. */
  static NomadAgent start(Path home) throws IOException {
    String cache =
        System.getenv().getOrDefault("XDG_CACHE_HOME", System.getenv("HOME") + "/.cache");
    String program = cache + "/mirrorctl/nomad-1.11.3/bin/nomad";
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("bash", "ip", "nsenter", "unshare", program);
    return new NomadAgent(home, program);
  }

  /** Returns a command that inherits no address, token or proxy from the environment. */
  private static List<String> withoutEnvironment(String... words) {
    List<String> command = new ArrayList<>(List.of("env", "-i", "PATH=" + System.getenv("PATH")));
    command.addAll(List.of(words));
    return command;
  }

  /** Makes a driver's socket the Controller plugin with this ID, and waits until it is healthy. */
  void addController(String id, Path socket) throws IOException {
    String job =
        """
        job "controller" {
          task "link" {
            driver = "raw_exec"
            config {
              command = "/bin/sh"
              args = ["-ec", "ln -s \\"$0\\" $(echo $CSI_ENDPOINT | sed s,^unix://,,); exec sleep infinity", "%s"]
            }
            csi_plugin {
              id = "%s"
              type = "controller"
              health_timeout = "%ds"
            }
          }
        }
        """
            .formatted(socket, id, TestTimeout.SECONDS);
    awaitOutput("ready", "node", "status", "-t", "{{range .}}{{.Status}}{{end}}");
    var _ = submit(job, "job", "run", "-detach");
    awaitOutput("1", "plugin", "status", "-type", "csi", "-t", "{{.ControllersHealthy}}", id);
  }

  private void awaitOutput(String expected, String... arguments) {
    await()
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofSeconds(1))
        .failFast("the agent has exited", () -> !agent.isAlive())
        .ignoreException(ProgramFailedException.class)
        .until(() -> Files.exists(home.resolve("isolated")) && run(arguments).equals(expected));
  }

  /** Runs a command whose last argument is a file with the given specification. */
  String submit(String specification, String... arguments) throws IOException {
    Path file = Files.writeString(home.resolve("specification.hcl"), specification);
    List<String> words = new ArrayList<>(List.of(arguments));
    words.add(file.toString());
    return run(words.toArray(String[]::new));
  }

  /**
   * Runs a Nomad command in the agent's network namespace, and returns its output.
   *
   * @throws ProgramFailedException if the command fails
   */
  String run(String... arguments) throws IOException {
    List<String> command =
        withoutEnvironment("nsenter", "--net", "--target", "" + agent.pid(), program);
    command.addAll(List.of(arguments));
    return ExternalProgramRunner.run(command.toArray(String[]::new)).strip();
  }

  @Override
  public void close() throws IOException {
    agent.getOutputStream().close();
    var _ = agent.onExit().join();
    System.err.print(Files.readString(home.resolve("log")));
  }
}
