# A registry on port 5000 with one image under every name. With LOGIN=USER:PASSWORD it asks for that.
mkdir /tmp/r && cd /tmp/r || exit
echo "$LOGIN" >/note
tar -cf layer -C / $(cd / && ls -d bin lib* usr note)
describe() {
    digest=sha256:$(sha256sum <"$1" | cut -d' ' -f1)
    ln -f "$1" "$digest"
    echo "{\"mediaType\": \"application/vnd.docker.$2\", \"size\": $(wc -c <"$1"), \"digest\": \"$digest\"}"
}
describe layer >/dev/null
echo "{\"os\": \"linux\", \"config\": {}, \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [\"$digest\"]}}" >config
export KIND=application/vnd.docker.distribution.manifest.v2+json
echo "{\"schemaVersion\": 2, \"mediaType\": \"$KIND\", \"config\": $(describe config container.image.v1+json),
    \"layers\": [$(describe layer image.rootfs.diff.tar)]}" >1
describe 1 >/dev/null
cat >answer <<'END'
# The engine tries TLS first.
read -r -n1 first
case $first in G | H) ;; *) printf 'HTTP/1.0 400 Bad Request\r\n\r\n'; exit ;; esac
read -r _ path _
file=${path##*/} status='200 OK'
[ -n "$file" ] || file=1
while read -r name value && [ -n "$value" ]; do
    [ "$name" != Authorization: ] || given=$(echo "${value#Basic }" | base64 -d)
done
[ "$given" = "$LOGIN" ] || status='401 Unauthorized' file=/dev/null
printf '%s\r\n' "HTTP/1.0 $status" 'WWW-Authenticate: Basic realm="test"' "Content-Type: $KIND" "Content-Length: $(wc -c <$file)" \
    "Docker-Content-Digest: sha256:$(sha256sum <$file | cut -d' ' -f1)" ''
[ "$first" = H ] || cat $file
END
echo "$digest"
exec nc -ll -p 5000 -e sh answer
