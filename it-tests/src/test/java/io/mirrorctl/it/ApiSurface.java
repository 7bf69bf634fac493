package io.mirrorctl.it;

import static java.util.stream.Collectors.toCollection;

import com.google.common.base.Splitter;
import java.io.File;
import java.io.IOException;
import java.lang.reflect.Executable;
import java.lang.reflect.GenericArrayType;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.TypeVariable;
import java.lang.reflect.WildcardType;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The types that make up the Java API of a release: the declared types, and every type that a
 * caller of those must pass or receives, transitively.
 */
final class ApiSurface {
  private static final Pattern DECLARATION =
      Pattern.compile("(?s)<p>API: (.*?)(?:<p>|\\*/).*?\npackage ([\\w.]+);");
  private static final Pattern LINK = Pattern.compile("\\{@link[\\s*]+([\\w.]+)}");

  private final Path classes;
  private final Predicate<String> isExcluded;
  private final Set<Type> used = new HashSet<>();
  private final Set<Class<?>> types = new HashSet<>();

  private ApiSurface(Path classes, Predicate<String> isExcluded) {
    this.classes = classes;
    this.isExcluded = isExcluded;
  }

  /**
   * Matches the binary names of the types that the {@code package-info.java} files of a source tree
   * declare, and of the types nested in them.
   */
  static Predicate<String> declaredIn(Path sources) throws IOException {
    List<String> types = new ArrayList<>();
    try (Stream<Path> files = Files.walk(sources)) {
      for (Path page : files.filter(file -> file.endsWith("package-info.java")).toList()) {
        Matcher declaration = DECLARATION.matcher(Files.readString(page));
        if (!declaration.find()) {
          continue;
        }
        String prefix = declaration.group(2) + ".";
        if (declaration.group(1).startsWith("all")) {
          types.add(Pattern.quote(prefix) + "\\w+");
        }
        LINK.matcher(declaration.group(1))
            .results()
            .forEach(link -> types.add(Pattern.quote(prefix + link.group(1).replace('.', '$'))));
      }
    }
    return Pattern.compile("(" + String.join("|", types) + ")(\\$.*)?").asMatchPredicate();
  }

  /**
   * Returns the binary names of the API types among the given classes.
   *
   * @param isExcluded matches the types that are not API although they can be reached
   */
  static Set<String> of(Path classes, Predicate<String> isDeclared, Predicate<String> isExcluded)
      throws IOException {
    List<URL> path = new ArrayList<>(List.of(classes.toUri().toURL()));
    for (String library : Splitter.on(File.pathSeparator).split(ReleasedProgram.libraries())) {
      path.add(Path.of(library).toUri().toURL());
    }
    var surface = new ApiSurface(classes, isExcluded);
    try (var loader =
            new URLClassLoader(path.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
        Stream<Path> files = Files.walk(classes)) {
      for (Path file : files.filter(file -> file.toString().endsWith(".class")).toList()) {
        String name = classes.relativize(file).toString().replaceAll("\\.class$", "");
        if (isDeclared.test(name.replace('/', '.'))) {
          Class<?> type = Class.forName(name.replace('/', '.'), false, loader);
          if (isAccessible(type)) {
            surface.use(type);
          }
        }
      }
      return surface.types.stream()
          .filter(ApiSurface::isAccessible)
          .map(Class::getName)
          .collect(toCollection(TreeSet::new));
    } catch (ClassNotFoundException e) {
      throw new IOException(e);
    }
  }

  /** Returns the location of a type's class file, relative to the root of a class path. */
  static String classFile(String binaryName) {
    return binaryName.replace('.', '/') + ".class";
  }

  /** Adds a type whose values a caller passes or receives. */
  private void use(Type type) {
    if (!used.add(type)) {
      return;
    }
    switch (type) {
      case Class<?> array when array.isArray() -> use(array.getComponentType());
      case Class<?> plain -> {
        add(plain);
        if (types.contains(plain) && plain.isSealed()) {
          useAll(plain.getPermittedSubclasses());
        }
      }
      case ParameterizedType generic -> {
        use(generic.getRawType());
        useAll(generic.getActualTypeArguments());
      }
      case WildcardType wildcard -> {
        useAll(wildcard.getUpperBounds());
        useAll(wildcard.getLowerBounds());
      }
      case GenericArrayType array -> use(array.getGenericComponentType());
      case TypeVariable<?> variable -> useAll(variable.getBounds());
      default -> throw new AssertionError(type);
    }
  }

  private void useAll(Type... all) {
    Stream.of(all).forEach(this::use);
  }

  /** Adds a type with its supertypes, and the types in the signatures of its members. */
  private void add(Class<?> type) {
    boolean isOurs = Files.exists(classes.resolve(classFile(type.getName())));
    if (!isOurs || isExcluded.test(type.getName()) || !types.add(type)) {
      return;
    }
    Stream.concat(
            Stream.ofNullable(type.getGenericSuperclass()), Stream.of(type.getGenericInterfaces()))
        .forEach(this::addSupertype);
    useAll(type.getTypeParameters());
    Stream.of(type.getDeclaredFields())
        .filter(field -> isAccessible(field.getModifiers()))
        .forEach(field -> use(field.getGenericType()));
    Stream.<Executable[]>of(type.getDeclaredConstructors(), type.getDeclaredMethods())
        .flatMap(Stream::of)
        .filter(member -> isAccessible(member.getModifiers()) && !member.isSynthetic())
        .forEach(this::useSignature);
  }

  /**
   * Adds a supertype without its other permitted subtypes. A caller meets those only if a signature
   * names the supertype itself.
   */
  private void addSupertype(Type supertype) {
    if (supertype instanceof ParameterizedType generic) {
      add((Class<?>) generic.getRawType());
      useAll(generic.getActualTypeArguments());
    } else {
      add((Class<?>) supertype);
    }
  }

  private void useSignature(Executable member) {
    useAll(member.getGenericParameterTypes());
    useAll(member.getGenericExceptionTypes());
    if (member instanceof Method method) {
      use(method.getGenericReturnType());
    }
  }

  private static boolean isAccessible(Class<?> type) {
    Class<?> outer = type.getEnclosingClass();
    return isAccessible(type.getModifiers()) && (outer == null || isAccessible(outer));
  }

  private static boolean isAccessible(int modifiers) {
    return Modifier.isPublic(modifiers) || Modifier.isProtected(modifiers);
  }
}
