package io.mirrorctl.dlm;

import com.google.common.base.Splitter;
import java.io.File;
import java.io.IOException;
import java.lang.classfile.ClassFile;
import java.lang.classfile.constantpool.MemberRefEntry;
import java.lang.classfile.constantpool.PoolEntry;
import java.lang.invoke.MethodType;
import java.net.URISyntaxException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;

/**
 * Finds the fields and methods that a module uses, but that other versions of its libraries lack.
 */
final class UnresolvedReferences {
  private final ClassLoader loader;
  private final Set<String> unresolved = new TreeSet<>();

  private UnresolvedReferences(ClassLoader loader) {
    this.loader = loader;
  }

  /**
   * Returns the names and descriptors of the missing members.
   *
   * @param modules one class of each module to check
   * @param jars a directory of libraries that take precedence over the class path
   */
  static Set<String> of(List<Class<?>> modules, Path jars) throws IOException, URISyntaxException {
    List<URL> path = new ArrayList<>();
    try (Stream<Path> files = Files.list(jars)) {
      for (Path jar : files.toList()) {
        path.add(jar.toUri().toURL());
      }
    }
    for (String entry :
        Splitter.on(File.pathSeparator).split(System.getProperty("java.class.path"))) {
      path.add(Path.of(entry).toUri().toURL());
    }
    try (var loader =
        new URLClassLoader(path.toArray(URL[]::new), ClassLoader.getPlatformClassLoader())) {
      var references = new UnresolvedReferences(loader);
      for (Class<?> module : modules) {
        Path classes = Path.of(module.getProtectionDomain().getCodeSource().getLocation().toURI());
        try (FileSystem jar =
            Files.isDirectory(classes) ? null : FileSystems.newFileSystem(classes)) {
          references.checkAll(jar == null ? classes : jar.getPath("/"));
        }
      }
      return references.unresolved;
    }
  }

  private void checkAll(Path classes) throws IOException {
    try (Stream<Path> files = Files.walk(classes)) {
      for (Path file : files.filter(one -> one.toString().endsWith(".class")).toList()) {
        for (PoolEntry entry : ClassFile.of().parse(file).constantPool()) {
          if (entry instanceof MemberRefEntry reference) {
            check(reference);
          }
        }
      }
    }
  }

  private void check(MemberRefEntry reference) {
    String owner = reference.owner().asInternalName().replace('/', '.');
    String member = reference.name().stringValue() + reference.type().stringValue();
    try {
      if (!owner.startsWith("java.")
          && members(Class.forName(owner, false, loader)).noneMatch(member::equals)) {
        unresolved.add(owner + "." + member);
      }
    } catch (ClassNotFoundException e) {
      unresolved.add(owner);
    }
  }

  private static Stream<String> members(Class<?> type) {
    Stream<Class<?>> supertypes =
        Stream.concat(
            Stream.ofNullable(type.isInterface() ? Object.class : type.getSuperclass()),
            Stream.of(type.getInterfaces()));
    return Stream.of(
            Stream.of(type.getDeclaredFields())
                .map(field -> field.getName() + field.getType().descriptorString()),
            Stream.of(type.getDeclaredConstructors())
                .map(constructor ->
                    "<init>" + descriptor(void.class, constructor.getParameterTypes())),
            Stream.of(type.getDeclaredMethods())
                .map(method ->
                    method.getName()
                        + descriptor(method.getReturnType(), method.getParameterTypes())),
            supertypes.flatMap(UnresolvedReferences::members))
        .flatMap(names -> names);
  }

  private static String descriptor(Class<?> result, Class<?>[] parameters) {
    return MethodType.methodType(result, parameters).descriptorString();
  }
}
