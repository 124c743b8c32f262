# Each file, folder and library keeps its path, which programs rely on. With new times, Python would compile its modules again.
set -e
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
mkdir -p "$root/usr/local/bin"
for name; do
  case $name in
    /usr/bin/python3)
      path=$("$name" -c 'import os; print(os.path.dirname(os.__file__))')
      cp -rL --preserve=timestamps --parents "$name" "$path" "$root"
      ln -s "$name" "$root/usr/local/bin" ;;
    /*:/*) path=${name%:*}; cp -rL "$path" "$root${name##*:}" ;;
    /*) path=$name; cp -rL --preserve=timestamps --parents "$path" "$root" ;;
    *) path=$(command -v "$name"); cp "$path" "$root/usr/local/bin" ;;
  esac
  find -L "$path" -name '*.so' -print0 | xargs -0 ldd "$name" "$path" 2>/dev/null |
    grep -o '/[^ ]* (' | tr -d '(' | sort -u | xargs -r cp --parents -t "$root"
done
# Some libraries are outside the folders that the loader searches by itself.
cp --parents /etc/ld.so.cache "$root"
# Most pods do not run as root, and a home folder is often closed to others.
chmod -R a+rX "$root"/*
printf 'FROM balsa/busybox:1\nCOPY . /\n%s\n' "$INSTRUCTIONS" >"$root/Dockerfile"
docker build --quiet --network none --tag "$0" "$root"
