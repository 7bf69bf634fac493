package io.mirrorctl.cli.host;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Stream;

/**
 * A simulated systemd host in a directory. Program invocations are recorded instead of executed,
 * and the states of units are tracked.
 */
public final class FakeSystemd {
  public final HostSystem host;
  public final List<String> commands = new ArrayList<>();
  public final Set<String> enabled = new LinkedHashSet<>();
  public final Set<String> active = new HashSet<>();

  /** The units that fail to start. */
  public final Set<String> broken = new HashSet<>();

  public FakeSystemd(Path root) throws IOException {
    Files.createDirectories(root.resolve("run/systemd/system"));
    Files.createDirectories(root.resolve("etc"));
    host = new HostSystem(root, this::run);
  }

  private String run(List<String> command) throws IOException {
    List<String> words = command.subList(command.indexOf("systemctl") + 1, command.size());
    String unit = words.getLast();
    if (!words.getFirst().startsWith("is-")) {
      commands.add(String.join(" ", words));
    }
    switch (words.getFirst()) {
      case "is-enabled" -> require(enabled.contains(unit));
      case "is-active" -> require(active.contains(unit));
      case "enable" -> enabled.add(unit);
      case "disable" -> {
        enabled.remove(unit);
        active.remove(unit);
      }
      case "start", "restart" -> {
        require(!broken.contains(unit));
        active.add(unit);
      }
      default -> {}
    }
    return "";
  }

  private static void require(boolean condition) throws IOException {
    if (!condition) {
      throw new IOException("exit status 1");
    }
  }

  /** Returns the contents of all files outside {@code /run}. */
  public Map<Path, String> files() throws IOException {
    Map<Path, String> files = new TreeMap<>();
    try (Stream<Path> paths = Files.walk(host.root())) {
      for (Path file :
          paths
              .filter(Files::isRegularFile)
              .filter(path -> !path.startsWith(host.path("/run")))
              .toList()) {
        files.put(file, Files.readString(file));
      }
    }
    return files;
  }
}
