package io.mirrorctl.node.daemon.versions;

import static java.lang.constant.ConstantDescs.CD_String;
import static java.lang.constant.ConstantDescs.CD_int;
import static java.lang.constant.ConstantDescs.CD_void;
import static java.lang.constant.ConstantDescs.MTD_void;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.tuple;

import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.daemon.ServiceKind;
import java.io.IOException;
import java.lang.classfile.ClassFile;
import java.lang.constant.ClassDesc;
import java.lang.constant.MethodTypeDesc;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.jar.Attributes;
import java.util.jar.JarEntry;
import java.util.jar.JarOutputStream;
import java.util.jar.Manifest;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class HostServicesTest {
  private static final String EARLIER = "0.5.0+20260101000000.gaaaaaaaaaaaa";
  private static final String LATER = "0.5.0+20260202000000.gbbbbbbbbbbbb";
  private static final String UNNUMBERED = "";
  private static final String SLICE = "0::/system.slice/system-mirrorctl.slice/";

  @TempDir Path directory;
  private final List<Process> processes = new ArrayList<>();

  @AfterEach
  void stop() {
    processes.forEach(process -> process.destroyForcibly().onExit().join());
  }

  @Test
  void readsTheBuildFromAJarThatAPackageHasReplaced() throws IOException {
    long unnumbered = run(install("program", UNNUMBERED), "zookeeper", "zoo.cfg");
    long earlier = run(install("program", EARLIER), "serve-disk", "disk");
    long later = run(install("program", LATER), "--debug", "node");
    var _ = run(install("program", LATER), "status", "--watch");

    assertThat(scan(Path.of("/proc"), LATER, false))
        .extracting(
            HostService::kind, HostService::pid, HostService::build, HostService::runsInstalled)
        .containsExactly(
            tuple(ServiceKind.ZOOKEEPER, unnumbered, Optional.empty(), false),
            tuple(ServiceKind.DISK_SERVER, earlier, build(EARLIER), false),
            tuple(ServiceKind.NODE, later, build(LATER), true));
  }

  @Test
  void onlyAProcessOfRelease05OrOlderIsUnsupported() throws IOException {
    long unnumbered = run(install("program", UNNUMBERED), "zookeeper");
    long fifth = run(install("program", LATER), "serve-disk");
    long sixth = run(install("program", "0.6.0+20260303000000.gcccccccccccc"), "node");

    assertThat(scan(Path.of("/proc"), LATER, false))
        .filteredOn(HostService::runsUnsupportedRelease)
        .extracting(HostService::pid)
        .containsExactly(unnumbered, fifth);
    assertThat(List.of(unnumbered, fifth, sixth, ProcessHandle.current().pid()))
        .filteredOn(HostServices::runsUnsupportedRelease)
        .containsExactly(unnumbered, fifth);
  }

  @Test
  void findsTheOtherDirectoriesOfAnArchiveButNoUnrelatedInstallation() throws IOException {
    var _ = install("program", LATER);
    Path old = install("program-old", EARLIER);
    long pid = run(old, "attach", "vol", "--foreground");
    Files.delete(old);
    var _ = run(install("elsewhere/program", EARLIER), "node");

    assertThat(scan(Path.of("/proc"), LATER, false))
        .singleElement()
        .returns(pid, HostService::pid)
        .returns(ProcessHandle.current().pid(), HostService::parentPid)
        .returns("vol", HostService::subject)
        .returns(build(EARLIER), HostService::build)
        .returns(false, HostService::runsInstalled);
  }

  @Test
  void aReplacedLibraryOrRuntimeOutdatesAServiceButATemporaryLibraryDoesNot() throws IOException {
    Path home = Path.of(System.getProperty("java.home"));
    Path original = home.resolve("lib/libsyslookup.so");
    Path library = Files.copy(original, directory.resolve("libexample.so.1"));
    Path runtime = Files.createSymbolicLink(directory.resolve("runtime"), home);
    var builder = new ProcessBuilder(command(install("program", LATER), "node"));
    builder.command().set(0, runtime.resolve("bin/java").toString());
    builder.environment().put("LD_PRELOAD", library.toString());
    processes.add(builder.start());
    assertThat(processes.getLast().getInputStream().read()).isEqualTo('\n');
    var host =
        new HostServices(
            Path.of("/proc"), directory.resolve("program"), new BuildIdentity(LATER), false);
    assertThat(host.scanWithLibraries().getFirst().runsInstalled()).isTrue();

    Files.move(Files.copy(original, directory.resolve("new")), library, ATOMIC_MOVE);
    assertThat(host.scanWithLibraries().getFirst().runsInstalled()).isFalse();
    assertThat(host.scan().getFirst().runsInstalled()).isTrue();

    Files.delete(library);
    assertThat(host.scanWithLibraries().getFirst().runsInstalled()).isTrue();

    Files.delete(runtime);
    Files.createFile(Files.createDirectories(runtime.resolve("bin")).resolve("java"));
    assertThat(host.scanWithLibraries().getFirst().runsInstalled()).isFalse();
  }

  @Test
  void buildsWithLocalChangesAreTheSameOnlyIfTheirFileIs() throws IOException {
    String dirty = LATER + ".dirty";
    long replaced = run(install("program", dirty), "zookeeper");
    long current = run(install("program", dirty), "node");

    assertThat(scan(Path.of("/proc"), dirty, false))
        .extracting(HostService::pid, HostService::runsInstalled)
        .containsExactly(tuple(replaced, false), tuple(current, true));
  }

  @Test
  void theSystemsInstallationIncludesAllUnitsAndAttachmentsOfItsContainer() throws IOException {
    var _ = install("program", LATER);
    Path old = install("elsewhere/program", UNNUMBERED);
    Path proc = directory.resolve("proc");
    describe(proc, "self", 1, old, "0::/", "status");
    describe(proc, "10", 1, old, SLICE + "mirrorctl-disk@sdb.service", "serve-disk");
    describe(proc, "11", 1, old, "0::/", "attach", "vol", "--foreground");
    describe(proc, "12", 11, old, "0::/", "attach-worker", "ctl");
    describe(proc, "13", 1, old, "0::/", "node");
    describe(proc, "14", 1, old, "0::/user.slice/user@7.service/mirrorctl@own.service", "node");
    describe(proc, "15", 1, old, SLICE + "mirrorctl@container.service", "node");
    Files.delete(proc.resolve("15/ns/pid"));
    Files.createSymbolicLink(proc.resolve("15/ns/pid"), Path.of("pid:[2]"));
    describe(proc, "16", 1, old, SLICE + "mirrorctl@unreadable.service", "node");
    Files.delete(proc.resolve("16/fd/4"));
    Files.delete(proc.resolve("16/fd"));
    Files.createDirectory(proc.resolve("17")); // This process has just exited.

    assertThat(scan(proc, LATER, false)).isEmpty();
    assertThat(scan(proc, LATER, true))
        .extracting(HostService::pid, HostService::unit, service -> service.on("h1").name())
        .containsExactly(
            tuple(10L, Optional.of("mirrorctl-disk@sdb.service"), "sdb"),
            tuple(11L, Optional.empty(), "vol"),
            tuple(12L, Optional.empty(), "vol"));
  }

  @Test
  void findsTheCsiDriverDespiteItsOwnClassPath() throws IOException {
    Path jar = install("program", LATER);
    Path proc = directory.resolve("proc");
    describe(proc, "self", 1, jar, "0::/", "status");
    describe(proc, "10", 1, jar, SLICE + "mirrorctl-csi.service");
    Files.writeString(
        proc.resolve("10/cmdline"),
        "java -cp %s:/lib/* io.mirrorctl.kubernetes.CsiServiceMain csi-service run "
            .replace(' ', '\0')
            .formatted(jar));

    assertThat(scan(proc, LATER, true))
        .extracting(HostService::kind, HostService::runsInstalled)
        .containsExactly(tuple(ServiceKind.CSI_DRIVER, true));
  }

  private static Optional<BuildIdentity> build(String text) {
    return Optional.of(new BuildIdentity(text));
  }

  private List<HostService> scan(Path proc, String installed, boolean systemWide)
      throws IOException {
    return new HostServices(
            proc, directory.resolve("program"), new BuildIdentity(installed), systemWide)
        .scan();
  }

  /** Creates the entries that procfs has for a process, because a test cannot start units. */
  private static void describe(
      Path proc, String pid, long parent, Path jar, String cgroup, String... arguments)
      throws IOException {
    Path process = Files.createDirectories(proc.resolve(pid));
    Files.writeString(process.resolve("comm"), "java\n");
    Files.writeString(
        process.resolve("cmdline"), String.join("\0", command(jar, arguments)) + "\0");
    Files.writeString(process.resolve("cgroup"), cgroup + "\n");
    Files.writeString(process.resolve("stat"), "%s (java) S %d 0\n".formatted(pid, parent));
    Files.createSymbolicLink(process.resolve("root"), Path.of("/"));
    Files.createSymbolicLink(
        Files.createDirectory(process.resolve("ns")).resolve("pid"), Path.of("pid:[1]"));
    Files.createSymbolicLink(Files.createDirectory(process.resolve("fd")).resolve("4"), jar);
  }

  /** Installs a program by renaming it over its predecessor, as dpkg does. */
  private Path install(String name, String build) throws IOException {
    Path jar = Files.createDirectories(directory.resolve(name)).resolve("mirror-cli.jar");
    var manifest = new Manifest();
    Attributes main = manifest.getMainAttributes();
    main.put(Attributes.Name.MANIFEST_VERSION, "1.0");
    main.put(Attributes.Name.IMPLEMENTATION_VERSION, build.isEmpty() ? "0.1.0-SNAPSHOT" : "0.5.0");
    Path staged = jar.resolveSibling("new");
    try (var out = new JarOutputStream(Files.newOutputStream(staged), manifest)) {
      out.putNextEntry(new JarEntry("io/mirrorctl/cli/Main.class"));
      out.write(idleMain());
      if (!build.isEmpty()) {
        out.putNextEntry(new JarEntry("META-INF/mirrorctl-build"));
        out.write((build + "\n").getBytes(UTF_8));
      }
    }
    return Files.move(staged, jar, ATOMIC_MOVE);
  }

  /** Returns a main class that prints a line, and then waits for input. */
  private static byte[] idleMain() {
    var system = ClassDesc.of("java.lang.System");
    var out = ClassDesc.of("java.io.PrintStream");
    var in = ClassDesc.of("java.io.InputStream");
    return ClassFile.of()
        .build(
            ClassDesc.of("io.mirrorctl.cli.Main"),
            type ->
                type.withMethodBody(
                    "main",
                    MethodTypeDesc.of(CD_void, CD_String.arrayType()),
                    ClassFile.ACC_PUBLIC | ClassFile.ACC_STATIC,
                    code ->
                        code.getstatic(system, "out", out)
                            .invokevirtual(out, "println", MTD_void)
                            .getstatic(system, "in", in)
                            .invokevirtual(in, "read", MethodTypeDesc.of(CD_int))
                            .return_()));
  }

  private static List<String> command(Path jar, String... arguments) {
    List<String> command = new ArrayList<>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.addAll(List.of("-Xlog:disable", "-Xint", "-Xmx16m"));
    command.addAll(List.of("-cp", jar.toString(), "io.mirrorctl.cli.Main"));
    command.addAll(List.of(arguments));
    return command;
  }

  private long run(Path jar, String... arguments) throws IOException {
    Process process = new ProcessBuilder(command(jar, arguments)).start();
    processes.add(process);
    assertThat(process.getInputStream().read()).isEqualTo('\n');
    return process.pid();
  }
}
