package io.mirrorctl.node.daemon.versions;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import com.google.common.primitives.Longs;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.daemon.ServiceKind;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.jar.Attributes;
import java.util.jar.JarFile;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.ZipEntry;

/**
 * Finds the mirrorctl services of this host in {@code /proc}, and the build that each one runs.
 *
 * <p>A process keeps its {@code mirror-cli.jar} open, even after a package has replaced the file.
 * This class reads the build from that open file, so it needs no help from the process and works
 * for every release.
 *
 * <p>A process counts if it was started from this installation's directory or from one beside it,
 * as the versions of an archive or a checkout are. For the system's installation, every process in
 * a mirrorctl unit and every attachment counts too. The private processes of other users, those of
 * other containers, and those that the caller may not inspect are omitted.
 *
 * <p>Threading: immutable.
 */
public final class HostServices {
  private static final Path PROC = Path.of("/proc");
  private static final String JAR = "mirror-cli.jar";
  private static final String MAIN_CLASS = "io.mirrorctl.cli.Main";
  private static final String DRIVER_MAIN_CLASS = "io.mirrorctl.kubernetes.CsiServiceMain";
  private static final String BUILD_OPTION = "-D" + BuildIdentity.PROPERTY + "=";
  private static final String BUILD_ENTRY = "META-INF/mirrorctl-build";
  private static final int MAX_BUILD_BYTES = 256;

  /** The version that releases 0.1 to 0.4 all have in their manifests. */
  private static final String UNNUMBERED_VERSION = "0.1.0";

  private static final BuildIdentity OLDEST_SUPPORTED = new BuildIdentity("0.6.0");
  private static final Path PACKAGE_JAR = Path.of("/usr/lib/mirrorctl", JAR);

  private static final Pattern UNIT =
      Pattern.compile("(?m)^(?!.*/user@).*/(mirrorctl[-@][^/\n]*\\.service)$");

  private final Path proc;
  private final Optional<Path> installedJar;
  private final BuildIdentity installed;
  private final boolean systemWide;

  /**
   * Creates a scanner for an installation.
   *
   * @param proc the directory at which procfs is mounted
   * @param programDirectory the directory that contains the installed {@code mirror-cli.jar}
   * @param installed the build of that jar
   * @param systemWide whether this is the installation that the systemd units run
   */
  public HostServices(
      Path proc, Path programDirectory, BuildIdentity installed, boolean systemWide) {
    this(proc, Optional.of(programDirectory.resolve(JAR)), installed, systemWide);
  }

  private HostServices(
      Path proc, Optional<Path> installedJar, BuildIdentity installed, boolean systemWide) {
    this.proc = proc;
    this.installedJar = installedJar;
    this.installed = installed;
    this.systemWide = systemWide;
  }

  /**
   * Returns the scanner that treats the calling program as the installed one. It finds nothing if
   * the launcher did not start this program, as in an application that embeds a node.
   */
  public static HostServices ofThisProgram() {
    Optional<Path> jar = programJar(System.getProperty("java.class.path", ""));
    return new HostServices(
        PROC, jar, BuildIdentity.current(), jar.filter(HostServices::isSystemWide).isPresent());
  }

  /**
   * Returns a scanner that also finds the services of the system's installation, even if the
   * calling program is not installed.
   */
  public static HostServices ofSystem() {
    Path jar = programJar(System.getProperty("java.class.path", "")).orElse(PACKAGE_JAR);
    return new HostServices(PROC, Optional.of(jar), BuildIdentity.current(), true);
  }

  /**
   * Returns whether a process is known to run release 0.5 or older. The result is false for another
   * program, and for a process that cannot be inspected.
   */
  public static boolean runsUnsupportedRelease(long pid) {
    Path process = PROC.resolve(Long.toString(pid));
    try {
      List<String> words = commandLine(process);
      int main = words.indexOf(MAIN_CLASS);
      if (main < 1) {
        return false;
      }
      Optional<BuildIdentity> declared = declaredBuild(words.subList(0, main));
      return isUnsupported(declared.isPresent() ? declared : buildOf(openJar(process)));
    } catch (IOException | DirectoryIteratorException e) {
      return false;
    }
  }

  static boolean isUnsupported(Optional<BuildIdentity> build) {
    return build.map(known -> known.isOlderThan(OLDEST_SUPPORTED)).orElse(true);
  }

  /** Returns the command line of a Java process, and nothing for any other process. */
  private static List<String> commandLine(Path process) throws IOException {
    // Reading the command line of an arbitrary process could wait for that process's stalled I/O.
    return read(process.resolve("comm")).equals("java\n")
        ? Splitter.on('\0').splitToList(read(process.resolve("cmdline")))
        : List.of();
  }

  private static Optional<Path> programJar(String classPath) {
    return classPath.endsWith("/" + JAR) && !classPath.contains(File.pathSeparator)
        ? Optional.of(Path.of(classPath).toAbsolutePath())
        : Optional.empty();
  }

  private static boolean isSystemWide(Path jar) {
    try {
      if (unit(PROC.resolve("self")).isPresent()) {
        return true;
      }
      // The launcher is bin/mirrorctl, in the directory of the jar or of the checkout's module.
      return jar.startsWith(
          Path.of("/usr/bin/mirrorctl").toRealPath().resolve("../..").normalize());
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Returns the services, ordered by kind. This method can block while the file system of an
   * installation hangs.
   */
  public List<HostService> scan() throws IOException {
    return findServices(false);
  }

  /**
   * Works like {@link #scan}, but a service that uses a replaced Java runtime or native library
   * does not count as running the installed program. This reads the memory map of each service.
   */
  public List<HostService> scanWithLibraries() throws IOException {
    return findServices(true);
  }

  private List<HostService> findServices(boolean checkLibraries) throws IOException {
    if (installedJar.isEmpty()) {
      return List.of();
    }
    List<HostService> services = new ArrayList<>();
    try (DirectoryStream<Path> entries = Files.newDirectoryStream(proc)) {
      for (Path entry : entries) {
        Long pid = Longs.tryParse(entry.getFileName().toString());
        try {
          if (pid != null) {
            inspect(pid, entry, installedJar.get(), checkLibraries).ifPresent(services::add);
          }
        } catch (IOException | DirectoryIteratorException | IllegalArgumentException e) {
          // The process has exited, may not be inspected, or is not what it resembles.
        }
      }
    } catch (DirectoryIteratorException e) {
      throw e.getCause();
    }
    return services.stream()
        .map(service -> withArrayOfSupervisor(service, services))
        .sorted(
            Comparator.comparing(HostService::kind)
                .thenComparing(HostService::label)
                .thenComparingLong(HostService::pid))
        .toList();
  }

  /** Returns whether a process that {@link #scan} has found still exists. This does not block. */
  public boolean exists(HostService service) {
    return Files.exists(proc.resolve(Long.toString(service.pid())));
  }

  private Optional<HostService> inspect(long pid, Path process, Path ownJar, boolean checkLibraries)
      throws IOException {
    List<String> words = commandLine(process);
    int driverMain = words.indexOf(DRIVER_MAIN_CLASS);
    int main = driverMain < 0 ? words.indexOf(MAIN_CLASS) : driverMain;
    if (main < 1) {
      return Optional.empty();
    }
    List<String> arguments = words.subList(main + 1, words.size());
    String classPath = words.get(main - 1);
    // The CSI driver's own jars follow the program's.
    Optional<Path> jar =
        programJar(driverMain < 0 ? classPath : classPath.split(File.pathSeparator, 2)[0]);
    Optional<String> unit = unit(process);
    Optional<ServiceKind> kind = kind(arguments, unit.isPresent());
    if (jar.isEmpty() || kind.isEmpty()) {
      return Optional.empty();
    }
    boolean counts =
        (systemWide && unit.isPresent())
            || (((systemWide && isAttachment(kind.get())) || areNeighbours(jar.get(), ownJar))
                && belongsToRootOrCaller(process));
    if (!counts || !isInThisContainer(process)) {
      return Optional.empty();
    }
    Path openJar = openJar(process);
    Optional<BuildIdentity> declared = declaredBuild(words.subList(0, main));
    Optional<BuildIdentity> build = declared.isPresent() ? declared : buildOf(openJar);
    boolean isInstalledFile = Files.exists(ownJar) && Files.isSameFile(openJar, ownJar);
    // Only a commit without local changes identifies the code in another file.
    boolean runsInstalled =
        isInstalledFile
            ? declared.orElse(installed).equals(installed)
            : build.equals(Optional.of(installed))
                && installed.commit().isPresent()
                && !installed.isDirty();
    if (runsInstalled && checkLibraries) {
      runsInstalled = !ReplacedLibraries.areUsedBy(process, Path.of(words.getFirst()));
    }
    return Optional.of(
        new HostService(
            kind.get(),
            pid,
            parent(process),
            unit,
            kind.get() == ServiceKind.ATTACH_SUPERVISOR ? operand(arguments, 1) : "",
            build,
            runsInstalled));
  }

  private static Optional<ServiceKind> kind(List<String> arguments, boolean inUnit) {
    return Optional.ofNullable(
        switch (operand(arguments, 0)) {
          case "zookeeper" -> ServiceKind.ZOOKEEPER;
          case "serve-disk" -> ServiceKind.DISK_SERVER;
          case "node" -> ServiceKind.NODE;
          case "monitor" -> inUnit || has(arguments, "--exec") ? ServiceKind.MONITOR : null;
          case "order-shutdown" -> ServiceKind.SHUTDOWN;
          case "csi-service" -> arguments.contains("run") ? ServiceKind.CSI_DRIVER : null;
          case "attach-service" -> arguments.contains("run") ? ServiceKind.ATTACH_SERVICE : null;
          case "attach" -> has(arguments, "--foreground") ? ServiceKind.ATTACH_SUPERVISOR : null;
          case "attach-worker" -> ServiceKind.ATTACH_WORKER;
          default -> null;
        });
  }

  private static boolean has(List<String> arguments, String option) {
    return arguments.stream().anyMatch(word -> word.startsWith(option));
  }

  private static String operand(List<String> arguments, int index) {
    return arguments.stream()
        .filter(word -> !word.startsWith("-"))
        .skip(index)
        .findFirst()
        .orElse("");
  }

  private static boolean isAttachment(ServiceKind kind) {
    return kind == ServiceKind.ATTACH_SERVICE
        || kind == ServiceKind.ATTACH_SUPERVISOR
        || kind == ServiceKind.ATTACH_WORKER;
  }

  private static boolean areNeighbours(Path jar, Path other) {
    return jar.resolve("../..").normalize().equals(other.resolve("../..").normalize());
  }

  private boolean belongsToRootOrCaller(Path process) throws IOException {
    Object owner = Files.getAttribute(process, "unix:uid");
    return Objects.equals(owner, 0)
        || Objects.equals(owner, Files.getAttribute(proc.resolve("self"), "unix:uid"));
  }

  /** The mount namespace cannot tell, because the units have mount namespaces of their own. */
  private boolean isInThisContainer(Path process) throws IOException {
    Path self = proc.resolve("self");
    return Files.readSymbolicLink(process.resolve("ns/pid"))
            .equals(Files.readSymbolicLink(self.resolve("ns/pid")))
        && Files.isSameFile(process.resolve("root"), self.resolve("root"));
  }

  private static Optional<String> unit(Path process) throws IOException {
    try {
      Matcher unit = UNIT.matcher(read(process.resolve("cgroup")));
      return unit.find() ? Optional.of(unit.group(1)) : Optional.empty();
    } catch (NoSuchFileException e) {
      return Optional.empty(); // The kernel has no control groups.
    }
  }

  private static long parent(Path process) throws IOException {
    String fields = read(process.resolve("stat"));
    return Long.parseLong(
        Splitter.on(' ').splitToList(fields.substring(fields.lastIndexOf(')') + 2)).get(1));
  }

  /** Returns the link in {@code /proc} through which the process's own jar can be read. */
  private static Path openJar(Path process) throws IOException {
    try (DirectoryStream<Path> descriptors = Files.newDirectoryStream(process.resolve("fd"))) {
      for (Path link : descriptors) {
        try {
          // The name of a replaced file has a suffix, such as " (deleted)".
          String target = Files.readSymbolicLink(link).toString();
          if (target.startsWith(JAR, target.lastIndexOf('/') + 1)
              && target.startsWith("/")
              && Files.isRegularFile(link)) {
            return link;
          }
        } catch (NoSuchFileException e) {
          // The process has closed the descriptor.
        }
      }
    }
    throw new NoSuchFileException(process + " has not opened its program yet");
  }

  /** Returns the build that the launcher of a checkout passes, which overrides that of the jar. */
  private static Optional<BuildIdentity> declaredBuild(List<String> javaOptions) {
    return javaOptions.reversed().stream()
        .filter(option -> option.startsWith(BUILD_OPTION))
        .findFirst()
        .map(option -> new BuildIdentity(option.substring(BUILD_OPTION.length())));
  }

  private static Optional<BuildIdentity> buildOf(Path openJar) throws IOException {
    try (var jar = new JarFile(openJar.toFile(), false)) {
      ZipEntry entry = jar.getEntry(BUILD_ENTRY);
      if (entry != null) {
        try (InputStream in = jar.getInputStream(entry)) {
          return Optional.of(
              new BuildIdentity(new String(in.readNBytes(MAX_BUILD_BYTES), UTF_8).strip()));
        }
      }
      return Optional.ofNullable(jar.getManifest())
          .map(found -> found.getMainAttributes().getValue(Attributes.Name.IMPLEMENTATION_VERSION))
          .filter(version -> !version.startsWith(UNNUMBERED_VERSION))
          .map(BuildIdentity::new);
    }
  }

  private static HostService withArrayOfSupervisor(HostService service, List<HostService> all) {
    return all.stream()
        .filter(parent ->
            service.kind() == ServiceKind.ATTACH_WORKER && parent.pid() == service.parentPid())
        .findFirst()
        .map(parent ->
            new HostService(
                service.kind(),
                service.pid(),
                service.parentPid(),
                service.unit(),
                parent.subject(),
                service.build(),
                service.runsInstalled()))
        .orElse(service);
  }

  private static String read(Path file) throws IOException {
    return new String(Files.readAllBytes(file), UTF_8);
  }
}
