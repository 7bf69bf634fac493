package io.mirrorctl.it;

import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;
import static java.util.Objects.requireNonNullElse;
import static java.util.stream.Collectors.joining;

import com.google.common.io.MoreFiles;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.File;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Stream;

/** An earlier release of the program, compiled from the history of this checkout. */
final class ReleasedProgram {
  /** Release 0.6, the only one that runs beside this build. */
  static final String LATEST = "9b34e656e";

  private static final Path CHECKOUT = Path.of("..").toAbsolutePath().normalize();

  /** Release 0.6 does not compile with a later ZooKeeper, so Maven copies its version here. */
  private static final Path ZOOKEEPER = Path.of("target/released-zookeeper");

  private static final String ZOOKEEPER_VERSION = "3.9.6";

  private final Path directory;

  private ReleasedProgram(Path directory) {
    this.directory = directory;
  }

  /**
   * Compiles the release, unless an earlier test has done so. Skips the test if the checkout has no
   * history. The environment variable {@code RELEASED_PROGRAMS} can name a directory that keeps the
   * results between builds.
   */
  static ReleasedProgram of(String commit) throws IOException {
    HostPrerequisites.requirePrograms("git", "tar");
    // The result depends on the libraries, whose paths contain their versions.
    int inputs = (Runtime.version() + currentLibraries() + ZOOKEEPER_VERSION).hashCode();
    String name = "%s-%08x".formatted(commit, inputs);
    String parent = requireNonNullElse(System.getenv("RELEASED_PROGRAMS"), "target/released");
    Path directory = Path.of(parent, name).toAbsolutePath();
    var program = new ReleasedProgram(directory);
    Tool.Output known = Tool.of("git", "-C", CHECKOUT, "cat-file", "-e", commit).runUnchecked();
    if (known.status() != 0) {
      throw HostPrerequisites.unmet("needs a checkout with the commit " + commit);
    }
    Path lock = Files.createDirectories(directory).resolve("lock");
    try (FileChannel file = FileChannel.open(lock, CREATE, WRITE);
        FileLock _ = file.lock()) { // Test classes that run concurrently may need the same release.
      if (!Files.exists(directory.resolve("done"))) {
        program.compile(commit);
        Files.createFile(directory.resolve("done"));
      }
      if (!Files.exists(directory.resolve("archived"))) {
        program.archiveClasses();
        Files.createFile(directory.resolve("archived"));
      }
    }
    return program;
  }

  private void compile(String commit) throws IOException {
    Path sources = Files.createDirectories(sources());
    Path classes = Files.createDirectories(classes());
    Path archive = directory.resolve("sources.tar");
    Tool.of("git", "-C", CHECKOUT, "archive", "-o", archive, commit).run();
    Tool.of("tar", "-xf", archive, "-C", sources).run();
    // The class data archive needs jars that outlive this build.
    Tool.of("cp", "-rT", ZOOKEEPER, directory.resolve("zookeeper")).run();
    List<Path> files = new ArrayList<>();
    for (Path module : list(sources)) {
      Path main = module.resolve("src/main");
      if (Files.isDirectory(main.resolve("java"))) {
        try (Stream<Path> all = Files.walk(main.resolve("java"))) {
          all.filter(file -> file.toString().endsWith(".java")).forEach(files::add);
        }
      }
      if (Files.isDirectory(main.resolve("resources"))) {
        Tool.of("cp", "-r", main.resolve("resources") + "/.", classes).run();
      }
    }
    Path names = directory.resolve("files");
    Files.write(names, files.stream().map(Path::toString).toList());
    Tool.of(
            Path.of(System.getProperty("java.home"), "bin", "javac"),
            "-J-XX:TieredStopAtLevel=1",
            "-J-XX:+UseSerialGC",
            "-nowarn",
            "-proc:none",
            "-d",
            classes,
            "-cp",
            libraries(),
            "@" + names)
        .run();
  }

  /**
   * Writes a class data archive with the release's own training run. Java archives only classes
   * from jars.
   */
  private void archiveClasses() throws IOException {
    Path jar = Path.of(System.getProperty("java.home"), "bin", "jar");
    Tool.of(jar, "--create", "--no-compress", "--file", jar(), "-C", classes(), ".").run();
    Path scratch = Files.createTempDirectory("training");
    try {
      String dump = "-XX:ArchiveClassesAtExit=" + archive();
      String main = "io.mirrorctl.cli.ClassArchiveTrainingRun";
      Tool.of(Jvm.java(dump, "-cp", classPath(), main, scratch.toString()))
          .environment("XDG_STATE_HOME", scratch)
          .run();
    } finally {
      MoreFiles.deleteRecursively(scratch);
    }
  }

  private Path jar() {
    return directory.resolve("classes.jar");
  }

  private Path archive() {
    return directory.resolve("classes.jsa");
  }

  private static List<Path> list(Path directory) throws IOException {
    try (Stream<Path> entries = Files.list(directory)) {
      return entries.toList();
    }
  }

  /** Returns the class path of the libraries, in which the release's ZooKeeper comes first. */
  private String libraries() {
    return Stream.of("zookeeper", "zookeeper-jute")
            .map(jar -> "%s/zookeeper/%s-%s.jar:".formatted(directory, jar, ZOOKEEPER_VERSION))
            .collect(joining())
        + currentLibraries();
  }

  private static String currentLibraries() {
    return String.join(
        File.pathSeparator,
        Arrays.stream(Jvm.classPath().split(File.pathSeparator))
            .filter(entry -> !Path.of(entry).startsWith(CHECKOUT))
            .toList());
  }

  /** Returns the root of the release's source tree. */
  Path sources() {
    return directory.resolve("sources");
  }

  /** Returns the directory with the classes of all its modules. */
  Path classes() {
    return directory.resolve("classes");
  }

  /** Returns the class path of the release with its libraries. */
  String classPath() {
    return jar() + File.pathSeparator + libraries();
  }

  /** Returns the command line that runs the release. */
  List<String> command(Object... arguments) {
    var command = new ArrayList<>(Jvm.java("-cp", classPath(), "io.mirrorctl.cli.Main"));
    command.add(1, "-XX:SharedArchiveFile=" + archive());
    Arrays.stream(arguments).map(Object::toString).forEach(command::add);
    return command;
  }
}
